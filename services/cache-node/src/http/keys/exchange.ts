/**
 * What reads and writes of a key by HTTP have in common: which key a request means, when it has its turn on its connection,
 * and what the reply says.
 *
 * The key is taken byte for byte out of the request line itself. Routers and URL parsers decode, normalise and resolve paths
 * in ways that keys like `..`, `%2F` or `a%2525b` do not survive.
 */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import {
  type Ack,
  type ByteCommand,
  etagOf,
  type Hit,
  headerNames,
  type MissReason,
  type Outcome,
  RingholdError,
  type Version,
  type Written,
} from '@ringhold/sdk/protocol'
import type { Ring } from '@ringhold/sdk/ring'
import { quoted } from '../../net/validation-errors.ts'
import type { CommandResult } from '../../replication/commands/executor.ts'
import type { HitSink } from '../../replication/hit-sink.ts'
import type { Origin } from '../../replication/ownership/decide.ts'

/** keyUrl is the path of a key as a router has it. */
export const keyUrl = '/v1/caches/:cache/keys/:key'

/** The same for a whole request target, which may name scheme and host (RFC 9112 §3.2.2). */
const keyTarget =
  /^(?:https?:\/\/[^/]*)?\/v1\/caches\/([^/?]*)\/keys\/([^/?]*)(\/increment|\/get-and-touch|\/take)?(?:\?(.*))?$/

/** KeyPath is what a request target says of a key. */
export interface KeyPath {
  readonly cache: string
  readonly key: string
  /** What is to be done with it, beyond what the method says. */
  readonly command: string | undefined
  /** Empty where there is none. */
  readonly query: string
}

/** keyPathOf reads the target of a request; undefined where it leads to no key. Throws RINGHOLD_BAD_KEY where that is no UTF-8. */
export function keyPathOf(requestTarget: string): KeyPath | undefined {
  const parts = keyTarget.exec(requestTarget)
  if (parts === null) return undefined
  const [, cache = '', key = '', command, query = ''] = parts
  return { cache: cache.includes('%') ? decodedName(cache) : cache, key: decodedKey(key), command, query }
}

/** rawKeyOf decodes the last segment of the path of a request target. Throws RINGHOLD_BAD_KEY where it is no UTF-8. */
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

/** RestExecute runs a command that came with a request; a hit of this node goes to the sink, and undefined is returned. */
export type RestExecute = (
  request: IncomingMessage,
  command: ByteCommand,
  origin: Origin,
  sink: HitSink,
) => CommandResult | Promise<CommandResult> | undefined

/** originOf tells whether a caller routes itself: a wrong node is then to say so, not to forward. */
export function originOf(headers: IncomingHttpHeaders): Origin {
  return headers[headerNames.route] === 'direct' ? 'direct' : 'plain'
}

/** What cannot be decoded stays as it is: no cache has such a name. */
function decodedName(segment: string): string {
  try {
    return decodeURIComponent(segment)
  } catch {
    return segment
  }
}

/** Tail is what later requests for a key have to wait for. */
interface Tail {
  readonly all: Promise<void>
  /** undefined: nothing was written. */
  readonly writes: Promise<void> | undefined
}

/**
 * KeyOrder lets requests that are pipelined on one connection take effect in the order in which they came, as far as they
 * concern the same key: a write waits for all before it, a read for the writes.
 *
 *      PUT a ──────────────► DELETE a ──► …       takes its body, is copied
 *      GET b ─►                                   waits for nobody
 */
export class KeyOrder {
  readonly #tails = new WeakMap<Socket, Map<string, Tail>>()

  /** before is what a request has to wait for; undefined: nothing. */
  before(kind: 'read' | 'write', socket: Socket, place: string): Promise<void> | undefined {
    const tail = this.#tails.get(socket)?.get(place)
    return kind === 'read' ? tail?.writes : tail?.all
  }

  /** add lets later requests wait until `over`, and for whatever this one waits for. */
  add(kind: 'read' | 'write', socket: Socket, place: string, over: Promise<unknown>): void {
    const tails = this.#tails.get(socket) ?? new Map<string, Tail>()
    this.#tails.set(socket, tails)
    const tail = tails.get(place)
    const all = Promise.allSettled([tail?.all, over]).then(() => {
      if (tails.get(place)?.all === all) tails.delete(place)
    })
    tails.set(place, { all, writes: kind === 'write' ? all : tail?.writes })
  }
}

/** Answerer is the node that replies. */
export interface Answerer {
  /** Its name. */
  readonly self: string
  /** What has the present ring. */
  readonly rings: { readonly ring: Pick<Ring, 'checksum'> }
}

/**
 * describe says by which node and ring a command was executed, and of a read what it found (RFC 9211). Never the key: a
 * header cannot carry every key.
 */
export function describe({ self, rings }: Answerer, by: string, found?: string): Record<string, string> {
  const answered = found === undefined ? `"${by}"` : `"${by}"; ${found}`
  return {
    'cache-status': by === self ? answered : `${answered}, "${self}"; fwd=bypass; detail=forwarded`,
    'cache-control': 'no-store',
    [headerNames.ring]: rings.ring.checksum,
  }
}

const statuses = { hit: 200, created: 201, replaced: 204, deleted: 204, accepted: 202, held: 202 } as const

/** Returns the number in the `min-copies` header, or undefined if there is none that can apply with this `ack`. */
export function minCopiesIn(headers: IncomingHttpHeaders, { ack = 'all' }: { readonly ack?: Ack }): number | undefined {
  const field = headers[headerNames.minCopies]
  return typeof field === 'string' && /^[1-9]\d?$/.test(field) && ack === 'all' ? Number(field) : undefined
}

/** Returns the number in the `ttl-ms` header, or undefined if it has none. The executor checks its range. */
export function ttlMsIn(headers: IncomingHttpHeaders): number | undefined {
  const field = headers[headerNames.ttl]
  return typeof field === 'string' && /^\d{1,16}$/.test(field) ? Number(field) : undefined
}

/** Returns the status of an outcome, or its error. A write with fewer than `minCopies` copies is an error. */
export function resultOf(outcome: Outcome, minCopies = 0): number | RingholdError {
  const { copies } = outcome as Partial<Written>
  if (copies !== undefined && copies < minCopies) {
    const detail = `the write has only ${copies} of the ${minCopies} copies required by the ${headerNames.minCopies} header`
    return new RingholdError('RINGHOLD_TOO_FEW_COPIES', { detail, copies })
  }
  switch (outcome.type) {
    case 'miss':
      return keyNotFound(outcome.reason)
    case 'absent':
      return keyNotFound()
    case 'condition-failed':
      return conditionFailed(outcome.version)
    case 'counted':
      return outcome.created ? 201 : 200
    default:
      return statuses[outcome.type]
  }
}

/** factsOf returns what is told of an entry besides its value. */
export function factsOf(outcome: Outcome): { etag?: string; copies?: number; ttlMs?: number } {
  const { version, copies = 0, ttlMs } = outcome as Partial<Written & Hit>
  return {
    ...(version !== undefined && { etag: etagOf(version) }),
    ...(version !== undefined && outcome.type !== 'hit' && { copies }),
    ...(ttlMs !== undefined && { ttlMs }),
  }
}

/** keyNotFound is the error of a key that is absent, and why, where that is known. */
export function keyNotFound(reason?: MissReason): RingholdError {
  return new RingholdError('RINGHOLD_KEY_NOT_FOUND', { ...(reason !== undefined && { reason }) })
}

/** conditionFailed is the error of a precondition that does not hold for what the key has now. */
export function conditionFailed(version: Version | undefined): RingholdError {
  return new RingholdError('RINGHOLD_CONDITION_FAILED', { ...(version !== undefined && { version }) })
}
