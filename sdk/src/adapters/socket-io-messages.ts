/**
 * The format of the Socket.IO adapter's messages. Besides Socket.IO's own, which have numbers as types, there are the
 * parts of a large message and the marker of a gap.
 */

import { Buffer } from 'node:buffer'
import { types } from 'node:util'
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import type { ClusterMessage, ClusterResponse } from 'socket.io-adapter'
import { RingholdError } from '../protocol/index.ts'
import { fitsInMessage } from './channels.ts'

/** The largest message that is split into parts, as JSON and before compression. */
export const splitBytesMax = 256 * 2 ** 20
/** The size of a part, which fits into a message in base64. */
const partBytes = 2 ** 19

/** The `uid` of a sender that Socket.IO does not count as a server. */
export const emitterUid = 'emitter'

export interface Part {
  readonly type: 'part'
  readonly uid: string
  readonly nsp: string
  /** The number of the message among those that this process has split. */
  readonly id: number
  readonly index: number
  readonly count: number
  readonly base64: string
}

/** Says that a server has failed to publish a message. It can outlive its namespace, so its `uid` is no server's. */
export interface GapMarker {
  readonly type: 'gap'
  readonly uid: typeof emitterUid
  readonly nsp: string
  readonly server: string
}

export type Envelope = ClusterMessage | ClusterResponse | Part | GapMarker

let lastSplitId = 0

/**
 * Returns the messages to publish for one of Socket.IO's. A large one is compressed, because a node closes a subscriber
 * that is a few MiB behind, and lists of sockets shrink to a fraction.
 */
export function split(message: ClusterMessage | ClusterResponse): string[] {
  const text = pack(message)
  if (fitsInMessage(text)) return [text]
  if (Buffer.byteLength(text) > splitBytesMax) {
    const detail = `the message has ${Buffer.byteLength(text)} bytes as JSON, and the limit is ${splitBytesMax}`
    throw new RingholdError('RINGHOLD_MESSAGE_TOO_LARGE', { detail })
  }
  const bytes = deflateRawSync(text, { level: 1 })
  const { uid, nsp } = message
  const head = { type: 'part', uid, nsp, id: ++lastSplitId, count: Math.ceil(bytes.length / partBytes) } as const
  return Array.from({ length: head.count }, (_, index) =>
    pack({ ...head, index, base64: bytes.toString('base64', index * partBytes, (index + 1) * partBytes) }),
  )
}

/** Joins the parts that one server sends. They arrive in order, and those of two messages never mix. */
export class Assembly {
  #id = 0
  #parts: Buffer[] = []

  /** Returns the message after its last part, or 'incomplete' if an earlier part is missing. */
  add({ id, index, count, base64 }: Part): Envelope | 'incomplete' | undefined {
    if (id !== this.#id) this.#parts = []
    this.#id = id
    const isNext = index === this.#parts.length && index * partBytes < splitBytesMax
    if (isNext) this.#parts.push(Buffer.from(base64, 'base64'))
    if (index < count - 1) return undefined
    const parts = this.#parts.splice(0)
    if (parts.length !== count) return 'incomplete'
    return unpack(inflateRawSync(Buffer.concat(parts), { maxOutputLength: splitBytesMax }).toString())
  }
}

type Binary = [path: string[], base64: string]

/** Serializes a message as JSON, as Socket.IO does for its clients. Binary values are listed separately by path. */
export function pack(message: Envelope): string {
  const binaries: Binary[] = []
  const path: string[] = []
  const strip = (given: unknown): unknown => {
    if (typeof given !== 'object' || given === null) return given
    const bytes = bytesOf(given)
    if (bytes !== undefined) {
      binaries.push([[...path], bytes.toString('base64')])
      return null
    }
    if (typeof (given as { toJSON?: unknown }).toJSON === 'function') return given
    const stripAt = (key: string, value: unknown): unknown => {
      path.push(key)
      const stripped = strip(value)
      path.pop()
      return stripped
    }
    if (Array.isArray(given)) return given.map((value, at) => stripAt(String(at), value))
    return Object.fromEntries(Object.entries(given).map(([key, value]) => [key, stripAt(key, value)]))
  }
  return JSON.stringify([strip(message), binaries])
}

function bytesOf(value: object): Buffer | undefined {
  if (ArrayBuffer.isView(value)) return Buffer.from(value.buffer, value.byteOffset, value.byteLength)
  return types.isAnyArrayBuffer(value) ? Buffer.from(value) : undefined
}

export function unpack(packed: string): Envelope {
  const [message, binaries] = JSON.parse(packed) as [Envelope, Binary[]]
  for (const [path, base64] of binaries) {
    let holder = message as unknown as Record<string, unknown>
    for (const [at, key] of path.entries()) {
      // Follow only the message's own properties, so that a path cannot reach a prototype.
      if (!Object.hasOwn(holder, key)) throw new Error(`the message has no value at ${path.join('.')}`)
      if (at === path.length - 1) holder[key] = Buffer.from(base64, 'base64')
      else holder = holder[key] as Record<string, unknown>
    }
  }
  return message
}
