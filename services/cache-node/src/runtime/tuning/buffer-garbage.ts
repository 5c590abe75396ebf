/**
 * Bounds the memory of dead buffers that cannot be passed to `free`, because their last user is not known. V8 by itself
 * collects only after buffers have grown by 64 MiB or more, and a busy node allocates faster than V8's threads collect.
 *
 *      buffers have grown by 4 MiB     a scavenge frees the short-lived ones, in less than a millisecond
 *      8 MiB have survived             an incremental collection starts
 *      another 8 MiB have survived     the event loop waits for a full collection, for about 20 ms
 */
import { getHeapStatistics } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { free, manualBytes } from './free.ts'

const scavengeAfterBytes = 4_194_304
const collectAfterBytes = 8_388_608
/** While this much is held in manual buffers, memory is too short to wait for an incremental collection. */
const scarceAtBytes = 41_943_040
/** Buffer memory is measured each time that callers have reported this many bytes to `countCopiedBytes`. */
const bytesBetweenChecks = 1_048_576
/** The growth of buffers at which V8 starts an incremental collection by itself. */
const thresholdBytes = 67_108_864

let uncheckedBytes = 0
/** The lowest buffer memory since the last scavenge, and since the last full collection. */
let lowestSinceScavenge = Number.POSITIVE_INFINITY
let lowestSinceCollection = Number.POSITIVE_INFINITY
/** The buffer memory when an incremental collection was started, until that collection has had an effect. */
let startedAtBytes: number | undefined
let exposedGc: ((options?: { readonly type: 'minor' }) => void) | undefined

/** Counts bytes that may have been copied into new buffers, and collects garbage if too many buffers have accumulated. */
export function countCopiedBytes(bytes: number): void {
  uncheckedBytes += bytes
  if (uncheckedBytes < bytesBetweenChecks) return
  uncheckedBytes = 0
  let current = measure()
  if (current - lowestSinceScavenge < scavengeAfterBytes) return
  gc()({ type: 'minor' })
  current = measure()
  const isScarce = manualBytes() >= scarceAtBytes
  if (startedAtBytes === undefined && !isScarce) {
    if (current - lowestSinceCollection >= collectAfterBytes) startIncrementalCollection(current)
  } else if (current - (startedAtBytes ?? lowestSinceCollection) >= collectAfterBytes) {
    gc()()
    current = measure()
    lowestSinceCollection = current
    startedAtBytes = undefined
  }
  lowestSinceScavenge = current
}

/** Returns the memory of the buffers that only the garbage collector frees, and records it if it has fallen. */
function measure(): number {
  const bytes = getHeapStatistics().external_memory - manualBytes()
  lowestSinceScavenge = Math.min(lowestSinceScavenge, bytes)
  lowestSinceCollection = Math.min(lowestSinceCollection, bytes)
  if (bytes - lowestSinceCollection < collectAfterBytes) startedAtBytes = undefined
  return bytes
}

/**
 * JavaScript cannot ask for an incremental collection, so this briefly allocates a buffer that exceeds V8's threshold.
 * Its pages are never touched, and take no physical memory.
 */
function startIncrementalCollection(currentBytes: number): void {
  startedAtBytes = currentBytes
  free(Buffer.allocUnsafeSlow(thresholdBytes))
}

/**
 * Returns V8's `gc` function, which small-heap.ts exposes to new contexts. A node that runs inside an application's
 * process lacks it, and gets only incremental collections.
 */
function gc(): NonNullable<typeof exposedGc> {
  exposedGc ??= runInNewContext('globalThis.gc ?? (() => {})') as NonNullable<typeof exposedGc>
  return exposedGc
}
