/**
 * Starts a garbage collection early when dead buffers pile up. This is for buffers that cannot be passed to `free`,
 * because their last user is not known. V8 by itself collects only after buffers have grown by 64 MiB or more.
 *
 * JavaScript cannot ask for an incremental collection, and a forced one would block the event loop. So this module
 * briefly allocates a buffer that exceeds V8's threshold. Its pages are never touched, and take no physical memory.
 */
import { getHeapStatistics } from 'node:v8'
import { free } from './free.ts'

/** A garbage collection starts when the memory of all buffers has grown by this many bytes. */
const growthBytes = 12_582_912
/** Buffer memory is measured each time that callers have reported this many bytes to `countCopiedBytes`. */
const bytesBetweenChecks = 1_048_576
const thresholdBytes = 67_108_864

let uncheckedBytes = 0
/** The lowest buffer memory measured since the last garbage collection was started. Growth is counted from here. */
let lowestBytes = Number.POSITIVE_INFINITY

/** Counts bytes that may have been copied into new buffers, and starts a collection if too many of them have accumulated. */
export function countCopiedBytes(bytes: number): void {
  uncheckedBytes += bytes
  if (uncheckedBytes < bytesBetweenChecks) return
  uncheckedBytes = 0
  const { external_memory: currentBytes } = getHeapStatistics()
  lowestBytes = Math.min(lowestBytes, currentBytes)
  if (currentBytes - lowestBytes < growthBytes) return
  lowestBytes = currentBytes
  free(Buffer.allocUnsafeSlow(thresholdBytes))
}
