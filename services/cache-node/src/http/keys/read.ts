/**
 * The fast path for GET and HEAD of a key, which bypasses Fastify. Most HTTP requests are reads, and a Fastify route
 * would make each about 50% slower. All other requests go on to the router.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import {
  type ByteCommand,
  checkCacheName,
  checkKey,
  etagOf,
  freshOf,
  type GetCommand,
  type Hit,
  headerNames,
  type MissReason,
  RingholdError,
  type Version,
} from '@ringhold/sdk/internal/protocol'
import type { FastifySchema } from 'fastify'
import * as Type from 'typebox'
import { allowanceBytes, Balance } from '../../memory/account.ts'
import type { Accounts } from '../../memory/accounts.ts'
import { abortResponse, isAborted } from '../../net/connection-end.ts'
import type { FastPath } from '../../net/listener.ts'
import { problemReply } from '../../net/problems.ts'
import { checkCoding, checkHead } from '../../net/strictness.ts'
import { quoted } from '../../net/validation-errors.ts'
import type { CommandResult } from '../../replication/executor.ts'
import type { Origin } from '../../replication/ownership/decide.ts'
import { etags, routeField } from '../header-schemas.ts'
import { checkReadInputs } from '../inputs/route-inputs.ts'
import {
  conditionFailed,
  includesTags,
  type KeyOrder,
  type KeyPath,
  keyNotFound,
  keyPathOf,
  keyUrl,
  originOf,
  type ReplyingNode,
  type RestExecute,
  replyHeaders,
  tagsFieldOf,
} from './exchange.ts'
import { acquireLease, leaseMsMax, leaseMsOf } from './leases.ts'
import { type PreconditionResult, preconditionCheckOf } from './preconditions.ts'
import { entryHeaders, failedCondition, hit as hitReply, miss, nodeHeaders } from './replies.ts'
import { holderOf } from './unsent-replies.ts'
import { ValueSink } from './value-sink.ts'

export interface KeyReadsOptions extends ReplyingNode {
  /** Executes a command. A local hit is copied straight into the reply buffer (`sink`), and undefined is returned. */
  readonly execute: RestExecute
  readonly order: KeyOrder
  readonly accounts: Accounts
  /** Returns this node's local copy of a key, without asking the coordinator. */
  readonly ownCopy: (request: IncomingMessage, cache: string, key: string) => OwnCopy
  /** Called with unexpected errors, which indicate a bug in the node. */
  readonly onFault: (error: unknown, request: IncomingMessage) => void
}

/**
 * A node's local copy of a key, and the node's role for that key. A stray is a copy on a node that does not own the
 * key.
 */
export interface OwnCopy {
  readonly role: 'coordinator' | 'replica' | 'stray'
  readonly hit: Hit | undefined
}

/** A hit with its value's length, which is known even when the value was not read, as for HEAD. */
interface HitWithLength extends Omit<Hit, 'type'> {
  readonly length: number
}

/** Evaluates a request's preconditions against an entry's version. Undefined if the request has none. */
type PreconditionCheck = ((version: Version) => PreconditionResult) | undefined

/** The state of a read request in flight. */
interface Read {
  readonly command: GetCommand<Uint8Array>
  readonly origin: Origin
  readonly response: ServerResponse
  readonly preconditionCheckOf: PreconditionCheck
  readonly sink: ValueSink
  /**
   * How long the client wants the exclusive right to load the key after a miss (see leases.ts), if it requested that.
   */
  readonly leaseMs: number | undefined
}

/** The schema of HEAD for a key. The fast path validates requests itself. */
export const headSchema = {
  operationId: 'headValue',
  summary: 'Check whether a key exists, and read its version, TTL and content type',
  description: 'Requires the read permission.',
  params: Type.Object({ cache: Type.String(), key: Type.String() }),
  querystring: Type.Object({
    copy: Type.Optional(
      Type.Enum(['own'], { description: 'Read the local copy on this node instead of asking the coordinator.' }),
    ),
  }),
  fields: {
    'if-none-match': etags('ETags or *. The reply is 304 if the entry has such a version.'),
    'if-match': etags('ETags or *. The reply is 412 if the entry has another version.'),
    [headerNames.include]: Type.Enum(['tags'], {
      description: `With "tags", the reply has the tags of the entry in its ${headerNames.tags} header.`,
    }),
    ...routeField,
  },
  replies: {
    200: { description: 'The key exists.', headers: [...entryHeaders, headerNames.tags] },
    304: {
      description: 'The entry has a version that If-None-Match lists.',
      headers: [...entryHeaders, headerNames.tags],
    },
    404: miss,
    412: { ...failedCondition, headers: [...nodeHeaders, 'etag', headerNames.tags] },
  },
  errors: [415],
} satisfies FastifySchema

/** The schema of GET for a key. */
export const readSchema = {
  ...headSchema,
  operationId: 'getValue',
  summary: 'Read a value',
  description: 'Requires the read permission, and the write permission to acquire a lease.',
  fields: {
    ...headSchema.fields,
    [headerNames.lease]: Type.Integer({
      minimum: 1,
      maximum: leaseMsMax,
      description:
        'On a miss, acquire a lease for this many milliseconds, or wait for the client that holds one. This prevents a cache stampede.',
    }),
  },
  replies: {
    ...headSchema.replies,
    200: { ...hitReply, headers: [...entryHeaders, headerNames.tags] },
    404: { ...miss, headers: [...nodeHeaders, headerNames.lease] },
  },
} satisfies FastifySchema

export class KeyReads implements FastPath {
  readonly url = keyUrl
  readonly methods = ['GET', 'HEAD']
  readonly #options: KeyReadsOptions

  constructor(options: KeyReadsOptions) {
    this.#options = options
  }

  take(request: IncomingMessage, response: ServerResponse): boolean {
    if (request.method !== 'GET' && request.method !== 'HEAD') return false
    try {
      const path = keyPathOf(request.url as string)
      if (path === undefined || path.command !== undefined) return false
      this.#begin(path, response)
    } catch (error) {
      this.#fail(error, response)
    }
    return true
  }

  #begin({ cache, key, query }: KeyPath, response: ServerResponse): void {
    const request = response.req
    checkHead(request)
    checkCoding(request)
    // Only a GET that asks the coordinator can acquire a lease.
    checkReadInputs(response, request.method === 'GET' && query === '' ? readSchema.fields : headSchema.fields)
    if (query === 'copy=own') {
      this.#replyWithOwnCopy(cache, key, response)
      return
    }
    if (query !== '') {
      const detail = `the query of a read must be empty or "copy=own", but is ${quoted(query)}`
      throw new RingholdError('RINGHOLD_BAD_REQUEST', { detail })
    }
    const read = this.#readOf(
      { type: 'get', cache, key: Buffer.from(key), isWhole: includesTags(request.headers) },
      response,
    )
    const { order } = this.#options
    const keyId = `${cache}/${key}`
    const { socket } = request
    const before = order.before('read', socket, keyId)
    const later = before === undefined ? this.#execute(read) : before.then(() => this.#executeLater(read))
    if (later === undefined) return
    order.add('read', socket, keyId, later)
    later.catch((error: unknown) => this.#fail(error, response))
  }

  /** Replies with this node's local copy, even if another node has a newer one. This is meant for diagnostics. */
  #replyWithOwnCopy(cache: string, key: string, response: ServerResponse): void {
    checkCacheName(cache)
    checkKey(key)
    const { self, ownCopy } = this.#options
    const hasTags = includesTags(response.req.headers)
    const { role, hit } = ownCopy(response.req, cache, key)
    if (hit === undefined) {
      this.#sendProblem(response, keyNotFound(), replyHeaders(this.#options, self, 'detail=miss'))
      return
    }
    const headers = replyHeaders(this.#options, self, `hit; detail=${role}`)
    if (hasTags) addTags(headers, hit.tags)
    this.#sendHit(
      { response, preconditionCheckOf: preconditionCheckOf(response.req.headers) },
      { ...hit, length: hit.value.length },
      headers,
    )
  }

  #readOf(command: GetCommand<Uint8Array>, response: ServerResponse): Read {
    const { headers, method } = response.req
    const check = preconditionCheckOf(headers)
    const sink = new ValueSink({
      accounts: this.#options.accounts,
      response,
      isWanted: method === 'GET',
      preconditionCheckOf: check,
    })
    const leaseMs = method === 'GET' ? leaseMsOf(headers) : undefined
    return { command, origin: originOf(headers), response, preconditionCheckOf: check, sink, leaseMs }
  }

  #executeLater(read: Read): Promise<void> | undefined {
    return isAborted(read.response) ? undefined : this.#execute(read)
  }

  /** Executes a read and sends the reply. Returns a promise if the reply cannot be sent synchronously. */
  #execute(read: Read): Promise<void> | undefined {
    const { command, origin, sink, response } = read
    const executed = this.#options.execute(response.req, command, origin, sink)
    if (executed === undefined && sink.isDeferred) return sink.waitForBuffer().then(() => this.#executeLater(read))
    sink.stopWaiting()
    if (executed instanceof Promise) return executed.then((later) => this.#reply(read, later))
    if (executed !== undefined) return this.#reply(read, executed)
    const { self } = this.#options
    if (sink.miss !== undefined) return this.#reply(read, { outcome: sink.miss, by: self })
    this.#sendHit(read, sink, addTags(replyHeaders(this.#options, self, 'hit'), sink.foundTags))
    return undefined
  }

  #reply(read: Read, { outcome: found, by }: CommandResult): Promise<void> | undefined {
    // The store returns stale values to a read that requests tags. Report them as misses, as for any other read.
    const outcome = read.command.isWhole && found.type === 'hit' ? freshOf(found) : found
    if (outcome.type === 'hit') {
      const headers = addTags(replyHeaders(this.#options, by, 'hit'), outcome.tags)
      this.#sendHit(read, { ...outcome, length: outcome.value.length }, headers)
    } else if (outcome.type === 'miss') {
      const { reason } = outcome
      const headers = replyHeaders(this.#options, by, `detail=${reason ?? 'miss'}`)
      if (read.leaseMs !== undefined) return this.#lease(read, read.leaseMs, { reason, headers })
      this.#sendProblem(read.response, keyNotFound(reason), headers)
    } else throw new RingholdError('RINGHOLD_INTERNAL')
    return undefined
  }

  /**
   * Handles a miss of a read that requested a lease. Replies with the lease, or with the value if another client stores
   * it in the meantime.
   */
  async #lease(
    read: Read,
    leaseMs: number,
    { reason, headers }: { reason: MissReason | undefined; headers: Record<string, string> },
  ): Promise<void> {
    const { command, origin, response, sink } = read
    const { cache, key } = command
    const execute = (leaseCommand: ByteCommand) =>
      this.#options.execute(response.req, leaseCommand, origin, sink) as CommandResult | Promise<CommandResult>
    const lease = await acquireLease({ cache, key, leaseMs, execute, isAbandoned: () => isAborted(response) })
    if (lease === 'changed') return this.#execute(read)
    if (lease !== undefined) headers[headerNames.lease] = String(lease)
    this.#sendProblem(response, keyNotFound(reason), headers)
  }

  #sendHit(
    { response, preconditionCheckOf }: Pick<Read, 'response' | 'preconditionCheckOf'>,
    hit: HitWithLength,
    headers: Record<string, string>,
  ): void {
    const answer = preconditionCheckOf?.(hit.version)
    if (answer === 'failed') {
      this.#sendProblem(response, conditionFailed(hit.version, response.req.headers['if-match']), headers)
      return
    }
    headers.etag = etagOf(hit.version)
    if (hit.ttlMs !== undefined) headers[headerNames.ttl] = String(hit.ttlMs)
    if (answer === 'not-modified') {
      response.writeHead(304, headers).end()
      return
    }
    headers['content-type'] = hit.contentType
    headers['content-length'] = String(hit.length)
    response.writeHead(200, headers)
    // A value from another node is already in memory, so it is counted without waiting.
    if (!(hit instanceof ValueSink) && hit.length > allowanceBytes)
      new Balance(this.#options.accounts.output, holderOf(response)).hold(hit.length)
    response.end(hit.value)
  }

  #fail(raised: unknown, response: ServerResponse): void {
    const isOurs = raised instanceof RingholdError
    if (!isOurs) this.#options.onFault(raised, response.req)
    if (response.headersSent) abortResponse(response)
    else this.#sendProblem(response, isOurs ? raised : new RingholdError('RINGHOLD_INTERNAL', { cause: raised }))
  }

  #sendProblem(response: ServerResponse, error: RingholdError, more: Record<string, string> = {}): void {
    const { status, headers, body } = problemReply(error, this.#options.self)
    response.writeHead(status, { ...more, ...headers }).end(body)
  }
}

/** Adds an entry's tags to the headers of a reply, if it has any, and returns the headers. */
function addTags(headers: Record<string, string>, tags: Uint8Array | undefined): Record<string, string> {
  if (tags !== undefined) headers[headerNames.tags] = tagsFieldOf(tags)
  return headers
}
