import { getPriority, setPriority } from 'node:os'
import { runGroups, virtualTime } from './groups.ts'

// The groups inherit this low priority, so they use the CPU time that the real-time tests leave idle.
setPriority(Math.max(getPriority(), 10))
runGroups(virtualTime, 2)
