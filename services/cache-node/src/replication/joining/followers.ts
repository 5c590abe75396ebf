/**
 * The coordinator's side of a fill (fill.ts). A follower is a joining node that gets a stream of the writes to some of
 * this node's ring tokens. The stream consists of ordinary replication requests, but no write waits for them.
 *
 * A ring token leaves the stream as soon as the follower may have missed one of its changes. Each reply to the follower
 * lists the tokens that remain.
 */
import { FrameWriter, type Version } from '@ringhold/sdk/internal/protocol'
import type { Write } from '../commands/in-flight-write.ts'
import type { RecordMemory } from '../commands/replica-logs.ts'
import type { Completeness } from '../completeness.ts'
import type { ReplicationContext } from '../context.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { PeerStates } from '../peer-states.ts'
import { ttlMsOf } from '../record.ts'
import type { RetainedAccount } from '../retained-account.ts'
import type { PeerRpc } from '../rpc.ts'
import { TokenSet } from '../token-set.ts'
import type { PeerEnvelope, PeerReply, PeerRequest } from '../wire/messages.ts'
import { encodedBytes, markAsStreamed, receipt, writeRecord } from '../wire/records.ts'

/** Both sides end a stream that the follower has not confirmed for this long. */
export const followLeaseMs = 5_000
/** Records are collected until the next tick, or until they have this size. */
const batchBytes = 32_768

interface Follower {
  readonly name: string
  readonly incarnation: number
  /** The number of the follower's last request, by which delayed and repeated requests are recognized. */
  number: number
  expiresAt: number
  tokens: TokenSet
  /** The highest version to stream. It is set when the follower enters the ring, and gets later writes as a replica. */
  lastVersion: Version
  /** The records that have not been sent yet, and the ring token of each. */
  readonly log: FrameWriter
  loggedTokens: number[]
  unconfirmedBytes: number
}

export type AppliedWrite = Pick<Write, 'location' | 'change' | 'idempotencyKey' | 'included'>

export interface FollowersOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly peers: PeerStates
  readonly completeness: Completeness
  readonly ownership: Ownership
  readonly memory: RecordMemory
  readonly retained: RetainedAccount
}

export class Followers {
  readonly #options: FollowersOptions
  readonly #context: ReplicationContext
  #followers: Follower[] = []

  constructor(options: FollowersOptions) {
    this.#options = options
    this.#context = options.context
  }

  /** Adds those of the requested ring tokens to the sender's stream that this node coordinates and has completely. */
  serve({ number, tokens }: PeerRequest & { type: 'follow' }, { from, incarnation }: PeerEnvelope): PeerReply {
    const { ownership, completeness } = this.#options
    const { view, store, now, effects, isStoreEmpty: isEmpty } = this.#context
    const member = view.get(from)
    if (member?.status !== 'joining' || member.incarnation !== incarnation) {
      effects.push({ type: 'suspect-ring', member: from })
      return { type: 'followed', isKnown: false, isEmpty, entries: 0, tokens: new TokenSet() }
    }
    const follower = this.#followers.find(({ name }) => name === from) ?? this.#add(from, incarnation)
    let entries = 0
    for (const token of number > follower.number ? tokens : []) {
      if (ownership.state(token) !== 'held' || completeness.isSyncing(token)) continue
      follower.tokens.add(token)
      entries += store.count(token)
    }
    follower.number = Math.max(follower.number, number)
    follower.expiresAt = now + followLeaseMs
    this.#flush(follower)
    return { type: 'followed', isKnown: true, isEmpty, entries, tokens: follower.tokens.copy() }
  }

  /** Streams a write that this node has just applied, with receipts for the earlier writes that it includes. */
  written({ location, change, idempotencyKey, included }: AppliedWrite): void {
    if (this.#followers.length === 0) return
    // The followers have equal parts of the share, so that a slow one cannot break the streams of the others.
    const bytesMax = this.#options.retained.shareBytes / this.#followers.length
    for (const follower of this.#followers) {
      const { tokens, log, lastVersion } = follower
      if (!tokens.has(location.token) || change.version > lastVersion) continue
      if (follower.unconfirmedBytes > bytesMax) {
        tokens.delete(location.token)
        continue
      }
      log.reserve(encodedBytes(location, change, idempotencyKey))
      const recordAt = log.length
      writeRecord(log, location, change, ttlMsOf(change, this.#context.now), idempotencyKey)
      markAsStreamed(log, recordAt)
      follower.loggedTokens.push(location.token)
      for (const { idempotencyKey: key } of included) {
        if (key === undefined) continue
        log.reserve(encodedBytes(location, receipt, key))
        writeRecord(log, location, receipt, receipt.ttlMs, key)
        follower.loggedTokens.push(location.token)
      }
      if (log.length >= batchBytes || Number.isFinite(lastVersion)) this.#flush(follower)
    }
  }

  /** Returns the names of the joining nodes that follow a ring token. */
  of(token: number): string[] {
    return this.#followers.filter(({ tokens }) => tokens.has(token)).map(({ name }) => name)
  }

  has(member: string): boolean {
    return this.#followers.some(({ name }) => name === member)
  }

  /** Removes a ring token from all streams, because it has received a record that did not come from a local write. */
  receivedRecord(token: number): void {
    for (const { tokens } of this.#followers) tokens.delete(token)
  }

  /** Removes ring tokens from all streams, because other nodes may execute their writes. */
  ownershipChanged(changed: TokenSet): void {
    for (const follower of this.#followers) follower.tokens = follower.tokens.without(changed)
  }

  viewChanged(): void {
    const { peers } = this.#options
    const { live } = peers
    this.#retain(({ name, incarnation }) => live.includes(name) && !peers.hasRestarted(name, incarnation))
    for (const follower of this.#followers) {
      if (!peers.isAway(follower.name)) follower.lastVersion = Math.min(follower.lastVersion, this.#context.clock.last)
    }
  }

  tick(): void {
    if (this.#followers.length > 0) this.#retain(({ expiresAt }) => expiresAt > this.#context.now)
  }

  /** Sends the collected records to the followers that pass a test, and forgets the other followers. */
  #retain(isKept: (follower: Follower) => boolean): void {
    for (const follower of this.#followers) {
      if (isKept(follower)) this.#flush(follower)
      else follower.log.clear()
    }
    this.#followers = this.#followers.filter(isKept)
  }

  #add(name: string, incarnation: number): Follower {
    const { memory } = this.#options
    const take = (bytes: number) => memory.take(Math.max(bytes, 2 * batchBytes))
    const follower: Follower = {
      name,
      incarnation,
      number: 0,
      expiresAt: 0,
      tokens: new TokenSet(),
      lastVersion: Number.POSITIVE_INFINITY,
      log: new FrameWriter(0, { take, takeOrWait: take, give: (buffer) => memory.give(buffer) }),
      loggedTokens: [],
      unconfirmedBytes: 0,
    }
    this.#followers.push(follower)
    return follower
  }

  #flush(follower: Follower): void {
    const { name, log, loggedTokens } = follower
    if (loggedTokens.length === 0) return
    const { bytes: records, buffer } = log.handOver()
    const { length } = records
    follower.loggedTokens = []
    const { rpc, memory, retained } = this.#options
    follower.unconfirmedBytes += length
    retained.add('streams', length)
    rpc.request(name, { type: 'apply', records }, (result) => {
      follower.unconfirmedBytes -= length
      retained.remove('streams', length)
      memory.give(buffer)
      const results = result.type === 'reply' && result.reply.type === 'applied' ? result.reply.results : []
      for (const [at, token] of loggedTokens.entries()) if (results[at] !== 'stored') follower.tokens.delete(token)
    })
  }
}
