import { realTime, runGroups } from './groups.ts'

runGroups(realTime, 2)
