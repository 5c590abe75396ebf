/**
 * The parts that HTTP reads and writes of a key share: parsing the path, ordering pipelined requests, and building the
 * reply's status and headers.
 *
 * The key is parsed directly from the request line. Routers and URL parsers decode and normalize paths, which would
 * corrupt keys such as `..`, `%2F` or `a%2525b`.
 */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import {
  type Ack,
  type ByteCommand,
  etagOf,
  type Hit,
  headerNames,
  isUtf8,
  type MissReason,
  type Outcome,
  packTags,
  parseTags,
  RingholdError,
  unpackTags,
  type Version,
  type Written,
} from '@ringhold/sdk/internal/protocol'
import type { Ring } from '@ringhold/sdk/ring'
import type { FastifyRequest } from 'fastify'
import { quoted } from '../../net/validation-errors.ts'
import type { CommandResult } from '../../replication/executor.ts'
import type { HitSink } from '../../replication/hit-sink.ts'
import type { Origin } from '../../replication/ownership/decide.ts'
import { failsForWeakTag } from './preconditions.ts'

/** The route pattern of a key. */
export const keyUrl = '/v1/caches/:cache/keys/:key'

/** Matches the request target of a key, which may include a scheme and host (RFC 9112 §3.2.2). */
const keyTarget =
  /^(?:https?:\/\/[^/]*)?\/v1\/caches\/([^/?]*)\/keys\/([^/?]*)(\/increment|\/get-and-touch|\/take|\/fields|\/members|\/operations|\/limit)?(?:\?(.*))?$/

/** The parsed request target of a key route. */
export interface KeyPath {
  readonly cache: string
  readonly key: string
  /** The command suffix after the key, such as `/increment`, if there is one. */
  readonly command: string | undefined
  /** The query string without the `?`, or an empty string. */
  readonly query: string
}

/**
 * Parses a request target, or returns undefined if it is not a key route. Throws RINGHOLD_BAD_KEY if the key is not
 * valid percent-encoded UTF-8.
 */
export function keyPathOf(requestTarget: string): KeyPath | undefined {
  const parts = keyTarget.exec(requestTarget)
  if (parts === null) return undefined
  const [, cache = '', key = '', command, query = ''] = parts
  return { cache: cache.includes('%') ? decodedName(cache) : cache, key: decodedKey(key), command, query }
}

/** Decodes the last path segment of a request target as a key. Throws RINGHOLD_BAD_KEY if it is not valid UTF-8. */
export function rawKeyOf(requestTarget: string): string {
  const [path = ''] = requestTarget.split('?', 1)
  return decodedKey(path.slice(path.lastIndexOf('/') + 1))
}

function decodedKey(segment: string): string {
  if (segment.includes('#'))
    throw new RingholdError('RINGHOLD_BAD_KEY', {
      detail: `the key ${quoted(segment)} contains "#", which must be encoded as %23`,
    })
  if (!segment.includes('%')) return segment
  try {
    return decodeURIComponent(segment)
  } catch (cause) {
    throw new RingholdError('RINGHOLD_BAD_KEY', {
      detail: `the key ${quoted(segment)} is not valid percent-encoded UTF-8`,
      cause,
    })
  }
}

/** Executes the command of an HTTP request. If `sink` is given, a local hit is copied into it instead of returned. */
export type RestExecute = (
  request: IncomingMessage,
  command: ByteCommand,
  origin: Origin,
  sink?: HitSink,
) => CommandResult | Promise<CommandResult> | undefined

/**
 * Returns 'direct' if the client does its own routing. A node that does not own the key rejects such a request
 * instead of forwarding it.
 */
export function originOf(headers: IncomingHttpHeaders): Origin {
  return headers[headerNames.route] === 'direct' ? 'direct' : 'plain'
}

/** Percent-decodes a cache name. A malformed name is returned unchanged, and fails validation later. */
function decodedName(segment: string): string {
  try {
    return decodeURIComponent(segment)
  } catch {
    return segment
  }
}

/** The requests in flight for one key on one connection, as promises that a new request can wait for. */
interface Tail {
  readonly all: Promise<void>
  /** Resolves when the queued writes have completed. Undefined if the queue holds only reads. */
  readonly writes: Promise<void> | undefined
}

/**
 * Keeps pipelined requests for the same key on one connection in order. A write waits for all earlier requests for its
 * key, and a read waits for the earlier writes.
 *
 *      PUT a ──────────────► DELETE a ──► …       the DELETE waits while the PUT is received and replicated
 *      GET b ─►                                   a request for another key does not wait
 */
export class KeyOrder {
  readonly #tails = new WeakMap<Socket, Map<string, Tail>>()

  /** Returns the promise that a new request for this key must wait for, or undefined if it can start now. */
  before(kind: 'read' | 'write', socket: Socket, keyId: string): Promise<void> | undefined {
    const tail = this.#tails.get(socket)?.get(keyId)
    return kind === 'read' ? tail?.writes : tail?.all
  }

  /** Queues a request. Later requests for the key wait until `completed` and all earlier requests have settled. */
  add(kind: 'read' | 'write', socket: Socket, keyId: string, completed: Promise<unknown>): void {
    const tails = this.#tails.get(socket) ?? new Map<string, Tail>()
    this.#tails.set(socket, tails)
    const tail = tails.get(keyId)
    const all = Promise.allSettled([tail?.all, completed]).then(() => {
      if (tails.get(keyId)?.all === all) tails.delete(keyId)
    })
    tails.set(keyId, { all, writes: kind === 'write' ? all : tail?.writes })
  }
}

/** Identifies the node that sends a reply, for the response headers. */
export interface ReplyingNode {
  /** The name of this node. */
  readonly self: string
  /** Provides the current ring. */
  readonly rings: { readonly ring: Pick<Ring, 'checksum'> }
}

/**
 * Returns the response headers that name the executing node, the ring checksum and, for a read, whether it hit
 * (Cache-Status, RFC 9211). The key is omitted, because not every key is valid in a header.
 */
export function replyHeaders({ self, rings }: ReplyingNode, by: string, found?: string): Record<string, string> {
  const answered = found === undefined ? `"${by}"` : `"${by}"; ${found}`
  return {
    'cache-status': by === self ? answered : `${answered}, "${self}"; fwd=bypass; detail=forwarded`,
    'cache-control': 'no-store',
    [headerNames.ring]: rings.ring.checksum,
  }
}

const statuses = { hit: 200, created: 201, replaced: 204, deleted: 204, accepted: 202, held: 202 } as const

/**
 * Returns the number in the `min-copies` header, if there is one. Throws RINGHOLD_BAD_REQUEST if it is malformed, or is
 * used with an `ack` level that does not wait for all replicas.
 */
export function minCopiesOf({ headers, query }: Pick<FastifyRequest, 'headers' | 'query'>): number | undefined {
  const field = headers[headerNames.minCopies]
  if (field === undefined) return undefined
  const { ack = 'all' } = query as { readonly ack?: Ack }
  if (/^[1-9]\d?$/.test(String(field)) && ack === 'all') return Number(field)
  const detail = `the ${headerNames.minCopies} header must be an integer from 1 to 99 and requires ack=all, but is ${quoted(field)} with ack=${ack}`
  throw new RingholdError('RINGHOLD_BAD_REQUEST', { detail })
}

/**
 * Parses the TTL header, and throws RINGHOLD_BAD_TTL unless it is an integer. The range is not checked. Python and Java
 * print an integral float as `60000.0`, which counts. `60.000` does not, because its dot may separate thousands.
 */
export function ttlMsOfHeaders(headers: IncomingHttpHeaders): number | undefined {
  const field = headers[headerNames.ttl]
  if (field === undefined) return undefined
  if (/^\d{1,16}(?:\.(?!000$)0+)?$/.test(String(field))) return Number(field)
  throw new RingholdError('RINGHOLD_BAD_TTL', {
    detail: `the ${headerNames.ttl} header must be a positive integer of milliseconds, but is ${quoted(field)}`,
  })
}

/** Returns whether a read requests the entry's tags. Throws RINGHOLD_BAD_REQUEST if it requests anything else. */
export function includesTags(headers: IncomingHttpHeaders): boolean {
  const field = headers[headerNames.include]
  if (field === undefined) return false
  if (/^tags(?:, ?tags)*$/i.test(String(field))) return true
  throw new RingholdError('RINGHOLD_BAD_REQUEST', {
    detail: `the ${headerNames.include} header must be "tags", but is ${quoted(field)}`,
  })
}

/**
 * Parses the tags header as UTF-8. Node.js decodes all headers as Latin-1, so the original bytes are recovered first.
 * If the bytes are not valid UTF-8, the header is read as Latin-1. `fetch` and Python's HTTP clients send a tag such as
 * `café` in Latin-1.
 */
export function tagsOf(field: string | string[] | undefined): Uint8Array | undefined {
  if (field === undefined) return undefined
  const bytes = Buffer.from(String(field), 'latin1')
  return packTags(parseTags(isUtf8(bytes) ? bytes.toString() : String(field)))
}

/**
 * Formats packed tags for the `cache-tags` response header, so that a PUT can send the header back unchanged. Commas,
 * percent signs and all characters outside visible ASCII are percent-encoded.
 */
export function tagsFieldOf(packed: Uint8Array): string {
  return unpackTags(packed)
    .map((tag) => tag.replace(/[^!-~]+|[,%]/g, encodeURIComponent))
    .join(',')
}

/** Maps a command's outcome to an HTTP status or an error. A write with fewer than `minCopies` copies is an error. */
export function resultOf(outcome: Outcome, minCopies = 0, ifMatch?: string): number | RingholdError {
  const { copies } = outcome as Partial<Written>
  if (copies !== undefined && copies < minCopies) return tooFewCopies(copies, minCopies)
  switch (outcome.type) {
    case 'miss':
      return keyNotFound(outcome.reason)
    case 'absent':
      return keyNotFound()
    case 'condition-failed':
      return conditionFailed(outcome.version, ifMatch)
    case 'counted':
      return outcome.created ? 201 : 200
    default:
      return statuses[outcome.type]
  }
}

/** Returns the error for a write that has taken effect on fewer nodes than the `min-copies` header requires. */
export function tooFewCopies(copies: number, minCopies: number): RingholdError {
  const detail = `the write has only ${copies} of the ${minCopies} copies required by the ${headerNames.minCopies} header`
  return new RingholdError('RINGHOLD_TOO_FEW_COPIES', { detail, copies })
}

/** Returns the metadata of an outcome for the reply: the ETag, the number of copies and the TTL. */
export function metadataOf(outcome: Outcome): { etag?: string; copies?: number; ttlMs?: number } {
  const { version, copies = 0, ttlMs } = outcome as Partial<Written & Hit>
  return {
    ...(version !== undefined && { etag: etagOf(version) }),
    ...(version !== undefined && outcome.type !== 'hit' && { copies }),
    ...(ttlMs !== undefined && { ttlMs }),
  }
}

/** Returns the error for a missing key, with the reason for the miss if it is known. */
export function keyNotFound(reason?: MissReason): RingholdError {
  return new RingholdError('RINGHOLD_KEY_NOT_FOUND', { ...(reason !== undefined && { reason }) })
}

/** Returns the error for a failed precondition, with the entry's current version if it exists. */
export function conditionFailed(version: Version | undefined, ifMatch?: string): RingholdError {
  if (version === undefined) return new RingholdError('RINGHOLD_CONDITION_FAILED')
  if (ifMatch === undefined || !failsForWeakTag(ifMatch, version))
    return new RingholdError('RINGHOLD_CONDITION_FAILED', { version })
  return new RingholdError('RINGHOLD_CONDITION_FAILED', {
    version,
    detail: `If-Match is ${quoted(ifMatch)}, but a weak entity tag never matches there. A proxy that compresses replies adds the W/; send the tag without it`,
  })
}
