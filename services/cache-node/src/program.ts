/** The entry of a node's process, which `npm run build` makes dist/main.js of. The engine is set up before all else runs, which takes memory already. */
import './runtime/tuning/small-heap.ts'
import { runNode } from './node-process.ts'

await runNode()
