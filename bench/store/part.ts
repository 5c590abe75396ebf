/** The child process that alone.ts starts. It runs one benchmark part and sends the result to the parent. */
import '#node/runtime/tuning/small-heap.js'
import { memory } from './memory.ts'
import { pauses } from './pauses.ts'
import { roleChange } from './role-change.ts'

const parts = { memory, pauses, roleChange } as const
export type Parts = typeof parts

const [name, options] = [process.argv[2] as keyof Parts, JSON.parse(process.argv[3] as string)]
const result = await parts[name](options)
process.send?.(result)
