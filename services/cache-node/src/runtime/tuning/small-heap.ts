/**
 * Sets V8 flags that keep the heap small. Import this module early. A node's memory budget does not allow for a large
 * heap, and nothing on the heap grows with the number of entries.
 *
 * - The young generation keeps the size that it has when this module loads. By default it grows to 128 MiB.
 * - The old generation is collected after growing by 25% or 8 MiB. By default it may grow to four times its size.
 * - Pretenuring is off. Otherwise V8 sees writes that wait for replicas as long-lived, and allocates all later writes
 *   in the old generation.
 * - Scavenges use one thread, because waking more threads takes longer than such a small collection.
 * - A collection frees dead buffers before it returns, and buffer-garbage.ts can start one.
 * - The pool of small buffers has slabs of 8 KiB. One buffer keeps its whole slab alive, and the default of 64 KiB is
 *   most of what the memory formula allows for a connection.
 */
import { isMainThread } from 'node:worker_threads'
import { setV8Flag } from './v8-flags.ts'

// V8 flags apply to the whole process. A test fleet runs its nodes in worker threads, and must not change the flags of
// the application's process.
if (isMainThread) {
  setV8Flag('--semi-space-growth-factor=1')
  setV8Flag('--heap-growing-percent=25')
  setV8Flag('--no-allocation-site-pretenuring')
  setV8Flag('--no-parallel-scavenge')
  setV8Flag('--no-concurrent-array-buffer-sweeping')
  setV8Flag('--expose-gc')
  Buffer.poolSize = 8_192
}
