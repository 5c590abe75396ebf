/**
 * Makes a TLS socket encrypt its output in pieces. Node.js encrypts each write into one buffer, which it keeps until the
 * socket closes. Every connection of a client's pool would thus hold as much memory as the largest value it has read.
 *
 * This module also fails the first write if the client has reset the connection. Node.js ignores an error while it sends
 * the session tickets, and then never completes a write, so the connection would hold its memory until it timed out.
 */
import type { Duplex } from 'node:stream'
import { isTestedNodeVersion } from './v8-flags.ts'

export const tlsPieceBytes = 32_768

type Chunks = Parameters<NonNullable<Duplex['_writev']>>[0]
type Done = (error?: Error | null) => void

export function useSmallTlsWrites(socket: Duplex): void {
  if (!isTestedNodeVersion) return
  const write = socket._write.bind(socket)
  const writev = (socket._writev as NonNullable<Duplex['_writev']>).bind(socket)
  let isFirst = true
  const hasFailed = (done: Done): boolean => {
    const handle = isFirst ? (socket as { _handle?: { getpeername?(into: object): number } })._handle : undefined
    const isReset = (handle?.getpeername?.({}) ?? 0) < 0
    isFirst = false
    if (isReset) done(new Error('the client has reset the connection'))
    return isReset
  }
  const writePieces = (chunks: Chunks, done: Done): void => {
    const pieces = piecesOf(chunks)
    const next: Done = (error) => {
      const piece = error ? undefined : pieces.next().value
      if (piece === undefined) done(error)
      else writev(piece, next)
    }
    next()
  }
  socket._write = (chunk, encoding, done) => {
    if (hasFailed(done)) return
    if (chunk.length <= tlsPieceBytes) write(chunk, encoding, done)
    else writePieces([{ chunk, encoding }], done)
  }
  socket._writev = (chunks, done) => {
    if (hasFailed(done)) return
    if (socket.writableLength <= tlsPieceBytes) writev(chunks, done)
    else writePieces(chunks, done)
  }
}

/** Joins and splits chunks into pieces of `tlsPieceBytes`. Only strings are copied. */
function* piecesOf(chunks: Chunks): Generator<Chunks, undefined> {
  let piece: Chunks = []
  let freeBytes = tlsPieceBytes
  for (const { chunk, encoding } of chunks) {
    const bytes: Buffer = typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + freeBytes)
      piece.push({ chunk: part, encoding })
      at += part.length
      freeBytes -= part.length
      if (freeBytes > 0) continue
      yield piece
      piece = []
      freeBytes = tlsPieceBytes
    }
  }
  if (piece.length > 0) yield piece
}
