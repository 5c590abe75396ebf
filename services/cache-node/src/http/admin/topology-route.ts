import { createHash } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { statuses } from '@ringhold/sdk/internal/membership'
import { headerNames, parseEtags, type Topology } from '@ringhold/sdk/internal/protocol'
import type { FastifyReply } from 'fastify'
import * as Type from 'typebox'
import { preferredWaitSeconds } from '../../net/prefer.ts'
import { ignoredHeader, warn } from '../inputs/warnings.ts'
import { Count, NoQuery } from '../schema.ts'

export interface TopologyRouteOptions {
  readonly feed: TopologyFeed
  /** Returns the checksum of the current ring. */
  readonly ringChecksum: () => string
  /** Calls `end` when the request's access token is revoked. Returns a function that unsubscribes. */
  readonly whenRevoked: (request: IncomingMessage, end: () => void) => () => void
}

/** The longest time that a long poll may wait for a topology change. */
export const waitSecondsMax = 30

const Member = Type.Object({
  name: Type.String(),
  url: Type.String({ description: 'The URL that the node advertises to clients.' }),
  status: Type.Enum([...statuses], { description: 'Only alive and suspect members are on the ring.' }),
  incarnation: Count,
  zone: Type.String(),
  weight: Count,
  isWrittenOff: Type.Optional(Type.Boolean({ description: 'True if the member is dead and is not expected back.' })),
})

const TopologyReply = Type.Object({
  fleet: Type.String(),
  fleetIds: Type.Optional(
    Type.Array(Type.String(), {
      description: 'The IDs that the node accepts in Ringhold-Fleet-Id. Send the first. Absent while the node joins.',
    }),
  ),
  ringSeed: Type.Integer({ description: 'The seed of the hash function.' }),
  copies: Type.Integer({ description: 'The replication factor.' }),
  tokens: Type.Integer({ description: 'The number of ring tokens.' }),
  ring: Type.String({ description: 'Checksum of the ring.' }),
  node: Type.String({ description: 'The node that replied.' }),
  members: Type.Array(Member),
})

const headers = ['etag', headerNames.ring] as const

const schema = {
  operationId: 'getTopology',
  summary: 'Get the fleet members and the settings needed to compute the ring',
  querystring: NoQuery,
  fields: {
    'if-none-match': Type.String({
      description: 'The ETag of the topology that the client has. The reply is 304 if it is still current.',
    }),
    prefer: Type.String({
      description: `With If-None-Match, wait=N waits up to N seconds (at most ${waitSecondsMax}) for a change before replying.`,
    }),
  },
  replies: {
    200: { description: 'The current topology.', content: { 'application/json': TopologyReply }, headers },
    304: { description: 'The topology has not changed.', headers },
  },
}

/**
 * GET /v1/topology returns everything that a client needs to compute the ring. With `Prefer: wait=N` it is a long poll
 * that replies when the topology changes.
 */
export const topologyRoute: FastifyPluginCallbackTypebox<TopologyRouteOptions> = (
  app,
  { feed, ringChecksum, whenRevoked },
  done,
) => {
  app.get('/v1/topology', { schema }, async (request, reply) => {
    const known = request.headers['if-none-match']
    const isKnown = (): boolean => known !== undefined && lists(known, feed.current().etag)
    if (known !== undefined && !isKnown() && parseEtags(known, 'weak') === undefined)
      warn(reply.raw, ignoredHeader('if-none-match', 'it must be an ETag with its quotes'))
    const waitMs = waitMsOf(reply)
    if (waitMs > 0 && isKnown()) {
      const waiting = new AbortController()
      const end = () => waiting.abort()
      request.signal.addEventListener('abort', end)
      const forget = whenRevoked(request.raw, end)
      await feed.nextChange(waitMs, waiting.signal)
      forget()
    }
    const { etag, body } = feed.current()
    reply.header('etag', etag).header('cache-control', 'no-store').header(headerNames.ring, ringChecksum())
    if (isKnown()) return reply.code(304).send()
    return reply.header('content-type', 'application/json').send(body)
  })
  done()
}

/** Returns whether an If-None-Match header lists an ETag, using weak comparison (RFC 9110 §13.1.2). */
function lists(ifNoneMatch: string, etag: string): boolean {
  return ifNoneMatch.split(',').some((tag) => tag.trim() === '*' || tag.trim().replace(/^W\//, '') === etag)
}

function waitMsOf({ request, raw }: FastifyReply): number {
  const { prefer, 'if-none-match': known } = request.headers
  if (prefer === undefined) return 0
  const seconds = preferredWaitSeconds(prefer)
  if (seconds === undefined || known === undefined)
    warn(
      raw,
      ignoredHeader('prefer', `it must be wait=N with up to ${waitSecondsMax} seconds, and needs if-none-match`),
    )
  else if (seconds > waitSecondsMax) warn(raw, `the header "prefer" was lowered to wait=${waitSecondsMax}`)
  return Math.min(seconds ?? 0, waitSecondsMax) * 1000
}

/** The most long polls that may wait at a time. Further requests are answered immediately. */
export const waitersMax = 1_024

export interface TopologyText {
  readonly etag: string
  readonly body: Buffer
}

/** Caches the serialized topology and its ETag, and wakes the long polls that wait for it to change. */
export class TopologyFeed {
  readonly #topology: () => Topology
  readonly #waiters = new Set<() => void>()
  #current: TopologyText | undefined
  #isClosed = false

  /** `topology` returns the current topology. It is called again after each change. */
  constructor(topology: () => Topology) {
    this.#topology = topology
  }

  /** The number of long polls that are waiting for a change. */
  get waiting(): number {
    return this.#waiters.size
  }

  current(): TopologyText {
    if (this.#current === undefined) {
      const body = Buffer.from(JSON.stringify(this.#topology()))
      const etag = `"${createHash('sha256').update(body).digest('base64url').slice(0, 22)}"`
      this.#current = { etag, body }
    }
    return this.#current
  }

  /** Must be called whenever the topology may have changed. Wakes the waiting long polls if it did. */
  changed(): void {
    const before = this.#current?.etag
    this.#current = undefined
    if (this.#waiters.size > 0 && this.current().etag !== before) this.#wake()
  }

  /**
   * Resolves when the topology changes, `waitMs` elapses or `signal` aborts. Resolves at once if too many requests are
   * already waiting.
   */
  nextChange(waitMs: number, signal: AbortSignal): Promise<void> {
    if (this.#isClosed || signal.aborted || this.#waiters.size >= waitersMax) return Promise.resolve()
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer)
        signal.removeEventListener('abort', wake)
        this.#waiters.delete(wake)
        resolve()
      }
      const timer = setTimeout(wake, waitMs)
      signal.addEventListener('abort', wake)
      this.#waiters.add(wake)
    })
  }

  /** Wakes all waiting long polls, and makes later ones return immediately. */
  close(): void {
    this.#isClosed = true
    this.#wake()
  }

  #wake(): void {
    for (const wake of [...this.#waiters]) wake()
  }
}
