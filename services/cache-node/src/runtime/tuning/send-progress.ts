/**
 * Tells whether a client is reading. Node.js reports a write only when all of it has been sent, so a client that reads
 * a large reply slowly would look stalled. The socket's internal handle knows how much of the write is left. On an
 * untested version of Node.js, progress shows only after each write.
 */
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { isTestedNodeVersion } from './v8-flags.ts'

interface Handle {
  readonly writeQueueSize?: number
  /** The TCP handle below a TLS handle. */
  readonly _parent?: Handle
}

/** Returns a number that changes whenever the kernel takes more of a socket's output, but not when output is added. */
export function sendProgressOf(socket: Duplex): number {
  const { bytesWritten = 0, writableLength = 0 } = socket as Socket
  const handle = isTestedNodeVersion ? (socket as { _handle?: Handle | null })._handle : undefined
  return bytesWritten - writableLength - ((handle?._parent ?? handle)?.writeQueueSize ?? 0)
}
