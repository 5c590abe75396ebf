/**
 * Validates, executes and counts commands on the node that coordinates their token. Reads are served straight from the
 * store, and writes go through replication (writes.ts).
 */
import {
  checkCacheName,
  checkContentType,
  checkKeyBytes,
  checkTtlMs,
  handOverMs,
  isUtf8,
  type Limits,
  listsTurn,
  type Outcome,
  RingholdError,
  tagsIn,
  ttlMsMax,
} from '@ringhold/sdk/internal/protocol'
import type { LeaseResult, Leases } from '../../leases/leases.ts'
import { CacheReads } from '../../observability/cache-reads.ts'
import { isStale } from '../../store/content-types.ts'
import type { AbsenceReason } from '../../store/store.ts'
import { BlockAllocator } from '../block-allocator.ts'
import type { ReplicationContext } from '../context.ts'
import type { DedupTable } from '../dedup/dedup-table.ts'
import type { UnconfirmedWrites } from '../dedup/unconfirmed-writes.ts'
import { HitSink, ttlMsLeft } from '../hit-sink.ts'
import type { NodeCommand } from '../node-command.ts'
import type { Readiness } from '../ownership/decide.ts'
import { type CommandCallback, type CommandResult, HIT_IN_SINK } from './command-result.ts'
import { isDeduplicated } from './derive.ts'
import type { KeyQueues } from './key-queues.ts'
import type { Operations } from './operation.ts'
import type { Retries } from './retries.ts'
import type { PendingCommand, WaitingCommands } from './waiting.ts'
import type { Writes } from './writes.ts'

export interface LocalExecutionOptions {
  readonly context: ReplicationContext
  readonly dedup: DedupTable
  readonly unconfirmed: UnconfirmedWrites
  readonly leases: Leases
  readonly writes: Writes
  readonly queues: KeyQueues
  readonly operations: Operations
  readonly retries: Retries
  readonly waiting: WaitingCommands
  readonly counters: Counters
  readonly readiness: (now: number) => Readiness
}

const misses: Record<AbsenceReason, Outcome> = {
  evicted: { type: 'miss', reason: 'evicted' },
  expired: { type: 'miss', reason: 'expired' },
  deleted: { type: 'miss', reason: 'deleted' },
  never: { type: 'miss' },
}
const leaseOutcomes: Record<LeaseResult, Outcome> = {
  given: { type: 'accepted' },
  taken: { type: 'held' },
  changed: { type: 'condition-failed' },
  free: { type: 'miss' },
}
const noBytes = new Uint8Array(0)

export class LocalExecution {
  readonly #options: LocalExecutionOptions
  readonly #context: ReplicationContext
  readonly #copyingSink = new CopyingSink()
  readonly #valuelessSink = new CopyingSink({ omitsValues: true })

  constructor(options: LocalExecutionOptions) {
    this.#options = options
    this.#context = options.context
  }

  /**
   * Executes a command whose token this node coordinates. Returns its result, or undefined if `done` will receive it
   * later. Returns 'must-wait', without doing anything, if an in-flight write to the same key has to finish first.
   */
  tryExecute(
    command: NodeCommand,
    done: CommandCallback,
    sink?: HitSink,
  ): CommandResult | typeof HIT_IN_SINK | 'must-wait' | undefined {
    if (command.operation === undefined) return this.#tryExecute(command, done, sink)
    const { slowLog } = this.#context
    const sinceUs = slowLog.executedUs
    const result = this.#tryExecute(command, done, sink)
    done.executed?.((slowLog.executedUs - sinceUs) | 0)
    return result
  }

  #tryExecute(command: NodeCommand, done: CommandCallback, sink?: HitSink): ReturnType<LocalExecution['tryExecute']> {
    const { queues, writes, dedup, retries, unconfirmed } = this.#options
    if (command.type === 'get') return queues.mustReadWait(command) ? 'must-wait' : this.#read(command, sink)
    const hasIdempotencyKey = isDeduplicated(command)
    const number = hasIdempotencyKey ? dedup.find(command) : 0
    const canAnswer = number !== 0 && retries.canAnswer(number, command)
    if (!canAnswer && writes.mustWait(command, number !== 0)) return 'must-wait'
    unconfirmed.checkKey(command)
    const known = number === 0 ? undefined : retries.firstOutcome(number, command)
    if (known !== undefined) {
      const outcome = retries.confirm(command, known, done)
      return outcome === undefined || outcome === 'must-wait' ? outcome : { outcome, by: this.#context.self }
    }
    if (hasIdempotencyKey && number === 0) retries.checkIsNew(command)
    if (command.type === 'lease') return this.#lease(command, done)
    return writes.begin(command, done)
  }

  /**
   * Executes a pending command, or queues it behind in-flight writes to its key. Returns undefined if the result
   * comes later: to `done` if the command has started, and otherwise when it is resumed.
   */
  run(pending: PendingCommand, done: CommandCallback): CommandResult | undefined {
    const result = this.tryExecute(pending.command, done)
    if (result === 'must-wait') {
      this.#options.waiting.admit(pending)
      this.#options.queues.add(pending)
      return undefined
    }
    this.#options.waiting.dismiss(pending)
    return result as CommandResult | undefined
  }

  /** Reads a key from the local store, whether or not this node coordinates its token. */
  readCopy(command: NodeCommand): CommandResult {
    return this.#read(command, undefined, false) as CommandResult
  }

  #lease(command: NodeCommand, done: CommandCallback): CommandResult | undefined {
    const { now, self: by } = this.#context
    const { lease, ttlMs, waitMs, loadMs, client } = command
    const { writes, leases } = this.#options
    const onResult = (result: LeaseResult) => this.#endLeaseWait(result, done)
    if (listsTurn(command.condition)) {
      if (ttlMs === undefined) leases.releaseTurn(command, lease, now)
      const result = ttlMs === undefined ? 'given' : leases.requestTurn(command, { lease, waitMs, now }, onResult)
      return result === undefined ? undefined : { outcome: leaseOutcomes[result], by }
    }
    const failed = writes.checkCondition(command)
    if (failed !== undefined) return { outcome: failed, by }
    if (ttlMs === handOverMs && command.condition?.type === 'lease') {
      leases.handOver(command, lease, now)
      return { outcome: leaseOutcomes.given, by }
    }
    if (ttlMs === undefined) {
      if (loadMs === undefined) leases.release(command, lease, now)
      else leases.register(command, { lease, loadMs, now, client })
      return { outcome: leaseOutcomes.given, by }
    }
    const result = leases.request(command, { lease, ttlMs, waitMs, loadMs, now, client }, onResult)
    return result === undefined ? undefined : { outcome: leaseOutcomes[result], by }
  }

  /** Answers a lease request that has waited. After a pause, another node may have granted the same lease. */
  #endLeaseWait(result: LeaseResult, done: CommandCallback): void {
    const { now, self } = this.#context
    if (this.#options.readiness(now) !== 'fenced')
      return void done.succeed({ outcome: leaseOutcomes[result], by: self })
    const detail = `${self} was paused while the request waited for a lease`
    done.fail(new RingholdError('RINGHOLD_NOT_READY', { detail, node: self }))
  }

  /** Executes a read. One that has the `duplicate` flag but is not hedged is an inspection, which counts nowhere. */
  #read(command: NodeCommand, given: HitSink | undefined, isInspection = command.isDuplicate) {
    const { store, now, self } = this.#context
    const { operations, counters } = this.#options
    if (command.operation !== undefined) return { outcome: operations.read(command, isInspection), by: self }
    const own = command.omitsValue ? this.#valuelessSink : given === undefined ? this.#copyingSink : undefined
    const sink = own ?? (given as HitSink)
    sink.now = now
    sink.isWhole = command.isWhole
    sink.isPeek = isInspection && command.isWhole
    const found = store.readInto(command.token, command, now, sink)
    const ofCache = isInspection ? undefined : counters.cacheReads.of(command.cache)
    if (ofCache !== undefined && found !== 'hit') {
      if (!this.#defersMiss(command, found)) {
        counters.misses++
        ofCache.misses++
        if (!command.isDuplicate) ofCache.addMisses(found, 1, command)
      }
    } else if (ofCache !== undefined && !sink.isDeferred) {
      counters.hits++
      ofCache.hits++
      if (!command.isDuplicate) ofCache.total.hits++
      if (command.isWhole && isStale(sink, now)) {
        counters.staleHits++
        if (!command.isDuplicate) ofCache.total.stale++
      }
    }
    if (found !== 'hit') return { outcome: misses[found], by: self }
    return own === undefined ? HIT_IN_SINK : { outcome: own.take(), by: self }
  }

  /** Returns whether a miss counts only if another client's load of the key fails, as that of a waiting `getOrSet`. */
  #defersMiss(command: NodeCommand, reason: AbsenceReason): boolean {
    if (!command.isWhole || command.isDuplicate) return false
    const { leases, counters } = this.#options
    const { cache } = command
    return leases.deferMiss(command, this.#context.now, (bytes, count) => {
      const ofCache = counters.cacheReads.of(cache)
      counters.misses += count
      ofCache.misses += count
      ofCache.addMisses(reason, count, { bytes, from: 0, to: bytes.length })
    })
  }
}

/**
 * The default destination for the value of a cache hit, used when the caller provides no output buffer. It copies each
 * value into memory that is never reused.
 */
class CopyingSink extends HitSink {
  #foundTags: Uint8Array | undefined = undefined
  readonly #memory = new BlockAllocator()
  readonly #omitsValues: boolean

  /** With `omitsValues`, every hit has an empty value. */
  constructor({ omitsValues = false } = {}) {
    super()
    this.#omitsValues = omitsValues
  }

  override onFound(): void {
    this.target = this.#omitsValues ? noBytes : this.#memory.allocate(this.length)
    this.#foundTags = this.tags
  }

  take(): Outcome {
    const { target: value, contentType, version, expiresAt, now } = this
    const tags = this.#foundTags
    this.target = noBytes
    const hit = { type: 'hit', value, contentType, version, ttlMs: ttlMsLeft(expiresAt, now) } as const
    return tags === undefined ? hit : { ...hit, tags }
  }
}

/** Validates commands against the node's limits. */
export class CommandCheck {
  readonly #limits: Limits
  /**
   * The cache name and content type that were validated last, so that most commands need a string comparison instead of
   * a pattern match. They start as undefined, because a client could send an empty string.
   */
  #checkedCache: string | undefined
  #checkedType: string | undefined

  constructor(limits: Limits) {
    this.#limits = limits
  }

  /**
   * Throws a RingholdError if the command's cache name, key, TTL, tags, value size or content type is invalid. Shortens
   * a TTL that exceeds `ttlMsMax`.
   */
  check(command: NodeCommand): void {
    const { cache, bytes, from, to } = command
    const { keyBytesMax } = this.#limits
    if (cache !== this.#checkedCache) {
      checkCacheName(cache)
      this.#checkedCache = cache
    }
    // Validate the key inside the receive buffer. A separate view of the key is allocated only to build the error.
    if (from === to || to - from > keyBytesMax || !isUtf8(bytes, from, to)) checkKeyBytes(command.key, this.#limits)
    if (command.type !== 'get') this.checkWrite(command)
  }

  /** Works like `check`, for a write whose cache and key have been checked. */
  checkWrite(command: NodeCommand): void {
    const { valueBytesMax } = this.#limits
    const { valueLength, contentType, ttlMs, tags } = command
    if (ttlMs !== undefined) {
      checkTtlMs(ttlMs)
      if (ttlMs > ttlMsMax) command.ttlMs = ttlMsMax
    }
    if (command.type !== 'set' && command.type !== 'lease') return
    // Parsing the tags throws if they are malformed.
    if (tags !== undefined) tagsIn(tags)
    if (command.type === 'lease') return
    if (valueLength > valueBytesMax) {
      throw new RingholdError('RINGHOLD_VALUE_TOO_LARGE', {
        detail: `the value has ${valueLength} bytes, but the limit is ${valueBytesMax}`,
      })
    }
    if (contentType === this.#checkedType) return
    checkContentType(contentType, this.#limits)
    this.#checkedType = contentType
  }
}

/** Monotonic command counters, which the replication engine increments and /v1/stats reports. */
export interface Counters {
  hits: number
  /** The number of hits that found a stale value. */
  staleHits: number
  misses: number
  /** The number of values written. */
  sets: number
  /** The number of entries deleted. */
  deletes: number
  /** The number of calls that a rate limiter has denied. A deduplicated retry does not count again. */
  limiterDenials: number
  /** The number of commands forwarded to another node. */
  forwarded: number
  /** The number of commands refused with RINGHOLD_WRONG_OWNER (HTTP 421). */
  wrongOwner: number
  /** The number of forwarded reads that this node also sent to a replica, or looked up in its own copy. */
  hedgedReads: number
  /** The number of hedged reads, from clients or nodes, that this node answered as a replica. */
  replicaReads: number
  readonly cacheReads: CacheReads
}

export function newCounters(): Counters {
  return {
    hits: 0,
    staleHits: 0,
    misses: 0,
    sets: 0,
    deletes: 0,
    limiterDenials: 0,
    forwarded: 0,
    wrongOwner: 0,
    hedgedReads: 0,
    replicaReads: 0,
    cacheReads: new CacheReads(),
  }
}
