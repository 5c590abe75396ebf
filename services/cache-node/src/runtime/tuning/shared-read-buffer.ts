/**
 * Makes accepted sockets read into one process-wide buffer, which each read overwrites. By default, Node.js allocates
 * 64 KiB for every read, however small, passes it through a readable stream and leaves it to the garbage collector.
 * That is a quarter of the node's CPU time for a single command.
 *
 * `net.connect()` has the `onread` option for this, but accepted connections have no equivalent. This
 * module therefore sets the internal socket fields that the option would set. On an untested version of Node.js, chunks
 * arrive as 'data' events, so callers must handle those too.
 */
import { type OnReadOpts, Socket, type SocketConstructorOpts } from 'node:net'
import type { Duplex } from 'node:stream'
import { isTestedNodeVersion } from './v8-flags.ts'

/** The default read size of Node.js sockets. */
export const readBytes = 65_536
/** The size of a short read, with which a socket starts if its reader must account for everything that it receives. */
export const shortReadBytes = 8_192

/**
 * The shared memory is one byte larger than any read, which protects it from `free()`. That function frees only views
 * that span a whole ArrayBuffer.
 */
const memory = new ArrayBuffer(readBytes + 1)
const buffer = Buffer.from(memory, 0, readBytes)
const shortBuffer = buffer.subarray(0, shortReadBytes)
/** The views of reads up to this size are kept, because small messages keep having the same few sizes. */
const keptViewBytes = 1_024
const views = new Array<Uint8Array | undefined>(keptViewBytes + 1).fill(undefined)
/** The `onread` option works for any socket, but the type definitions declare it only for `connect()`. */
const options: SocketConstructorOpts & { readonly onread: OnReadOpts } = { onread: { buffer, callback: () => true } }
const model = new Socket(options)
const [bufferKey, callbackKey, nextBufferKey] = ['kBuffer', 'kBufferCb', 'kBufferGen'].map((name) =>
  Object.getOwnPropertySymbols(model).find(({ description }) => description === name),
)

interface SocketInternals extends Duplex {
  _handle?: { useUserBuffer?: (buffer: Uint8Array) => void }
  [key: symbol]: unknown
}

/**
 * Passes a socket's future reads to `receive`. Each chunk is valid only until `receive` returns. Data that was read
 * earlier still arrives as 'data' events. Returns false and changes nothing if the socket cannot use the shared buffer.
 *
 * If `isNextShort` is given, the first read is short, and the function is called after each read to size the next one.
 *
 * A TLS socket decrypts into the shared buffer. After `pause()`, it still delivers the records that it has already
 * read.
 */
export function useSharedReadBuffer(
  socket: Duplex,
  receive: (chunk: Uint8Array) => void,
  isNextShort?: () => boolean,
): boolean {
  const internals = socket as SocketInternals
  const handle = isTestedNodeVersion ? internals._handle : undefined
  if (bufferKey === undefined || callbackKey === undefined || typeof handle?.useUserBuffer !== 'function') return false
  internals[bufferKey] = buffer
  internals[callbackKey] = (length: number) => {
    receive(viewOf(length))
    return true
  }
  const isSized = isNextShort !== undefined && nextBufferKey !== undefined
  if (isSized) internals[nextBufferKey] = () => (isNextShort() ? shortBuffer : buffer)
  handle.useUserBuffer(isSized ? shortBuffer : buffer)
  return true
}

function viewOf(length: number): Uint8Array {
  if (length > keptViewBytes) return new Uint8Array(memory, 0, length)
  views[length] ??= new Uint8Array(memory, 0, length)
  return views[length]
}
