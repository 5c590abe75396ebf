import { alone, runGroups } from './groups.ts'

runGroups(alone, 1)
