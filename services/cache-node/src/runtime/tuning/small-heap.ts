/**
 * The JavaScript engine of this process stays small: import this first. The memory setting of a node has no room for a
 * large one, and nothing in its heap grows with the number of entries.
 *
 *   young generation     keeps the size that it has when this is loaded. By itself it grows to 32 MiB (Node 20) or
 *                        128 MiB (Node 24)
 *   old generation       is collected when it has grown by a quarter, or 8 MiB. By itself, when it is up to four times
 *                        as large
 *   what is new          is always young. By itself the engine takes writes that wait for replicas for long-lived, and makes
 *                        all later ones in the old generation
 *   young collections    take one thread: waking others takes longer than so small a collection
 *   middle compiler      is left out: its code takes 10 MiB, and code that is hot gets to the last compiler all the same
 *
 * An engine that does not know one of these flags says so on stderr, and takes more memory.
 */
import { setFlagsFromString } from 'node:v8'
import { isMainThread } from 'node:worker_threads'

// The flags are for all threads of a process, and that of a test fleet is another's.
if (isMainThread) {
  setFlagsFromString('--semi-space-growth-factor=1')
  setFlagsFromString('--heap-growing-percent=25')
  setFlagsFromString('--no-maglev')
  setFlagsFromString('--no-allocation-site-pretenuring')
  setFlagsFromString('--no-parallel-scavenge')
}
