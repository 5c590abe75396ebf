/**
 * The entry point of the node process, which `npm run build` bundles into dist/main.js. The V8 flags are imported
 * early, because loading the other modules already grows the heap.
 */
import '../bin/require-node.js'
import './runtime/tuning/small-heap.ts'
import { runNode } from './node-process.ts'

/** The running node, which the testing kit inspects in its worker thread. */
export const node = await runNode()
