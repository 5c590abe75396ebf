/**
 * The single entry point for commands from the HTTP API and from client streams. It applies per-cache settings, samples
 * commands, and passes them to the replication engine, which validates and routes them (commands/routing.ts).
 *
 * Reads, and writes that wait for no replica, complete synchronously. Only commands that have to wait get a
 * DeferredResult or a promise.
 */

import { type ByteCommand, KeysAhead, type Version } from '@ringhold/sdk/internal/protocol'
import { applyCacheSettings, type Caches } from '../config/caches.ts'
import { keyTextOf, returnedBytesOf, sentBytesOf } from '../observability/command-timer.ts'
import type { CommandSamples } from '../observability/hot-keys.ts'
import type { Sender, SlowLog } from '../observability/slow-log.ts'
import type { ByteStore } from '../store/byte-store.ts'
import { type CommandResult, DeferredResult } from './commands/command-result.ts'
import type { Moment, ReplicationEngine } from './engine.ts'
import type { HitSink } from './hit-sink.ts'
import { NodeCommand } from './node-command.ts'
import type { Origin } from './ownership/decide.ts'
import { commandCountOf } from './wire/program-head.ts'

export type { CommandResult } from './commands/command-result.ts'

/** The parts of the node that the executor depends on. */
export interface ExecutorOptions {
  readonly engine: ReplicationEngine
  readonly store: ByteStore
  /** Per-cache settings. Default: none. */
  readonly caches?: Caches
  /** Samples commands for hot-key and latency statistics. Default: no sampling. */
  readonly samples?: CommandSamples
  /** Returns the monotonic time in milliseconds. */
  readonly now: () => number
  /** Returns the Unix time in milliseconds. */
  readonly wallMs: () => number
  /**
   * Called when the replication engine has output to flush, such as messages to peers. 'awaited' means that the flush
   * is urgent; otherwise the flush may be delayed to batch more writes.
   */
  readonly onEffects: (effects: 'awaited' | 'unawaited') => void
}

/** Prefetches the store's memory for a batch of commands that are about to be executed. */
export interface CommandPrefetcher {
  /** The buffer into which a session parses the keys of its upcoming commands. */
  readonly keysAhead: KeysAhead<NodeCommand>
  /**
   * Computes the tokens of the keys in `keysAhead` and prefetches their store slots in one pass. This is only an
   * optimization.
   */
  prepare(): void
}

const noCaches: Caches = new Map()
/**
 * How long a wall clock reading is reused. Versions have millisecond resolution, and reading the clock costs more than
 * a key lookup.
 */
const wallReadEveryMs = 1
/** From this size on, a command's execution is timed, because a clock read costs nothing in comparison. */
const timedBytes = 65_536

export class Executor implements CommandPrefetcher {
  readonly keysAhead = new KeysAhead(() => new NodeCommand())
  readonly #options: ExecutorOptions
  readonly #slowLog: SlowLog
  readonly #moment: { now: number; wallMs: number } & Moment = { now: 0, wallMs: 0 }
  #wallReadAt = Number.NEGATIVE_INFINITY
  /** A preallocated DeferredResult for the next command that cannot complete synchronously. */
  #deferred = new DeferredResult()

  constructor(options: ExecutorOptions) {
    this.#options = options
    this.#slowLog = options.engine.slowLog
  }

  /** A version that is at least as high as that of every write that this node has seen. */
  get version(): Version {
    return this.#options.engine.versionAt(this.#options.wallMs())
  }

  /** Runs a command like `begin`, but returns a promise instead of a DeferredResult. */
  execute(
    command: ByteCommand,
    origin: Origin,
    sink?: undefined,
    sender?: Sender,
  ): CommandResult | Promise<CommandResult>
  execute(
    command: ByteCommand,
    origin: Origin,
    sink?: HitSink,
    sender?: Sender,
  ): CommandResult | Promise<CommandResult> | undefined
  execute(
    command: ByteCommand,
    origin: Origin,
    sink?: HitSink,
    sender?: Sender,
  ): CommandResult | Promise<CommandResult> | undefined {
    const begun = this.begin(command, origin, sink, undefined, sender)
    return begun instanceof DeferredResult ? new Promise((succeed, fail) => begun.deliverTo({ succeed, fail })) : begun
  }

  /**
   * Runs a command locally or forwards it to its coordinator. Errors are RingholdErrors, either thrown or delivered
   * through the returned DeferredResult. If `sink` (an output buffer) is given, the value of a local cache hit is
   * copied to it and the method returns undefined.
   *
   * `receivedAt` is a monotonic time, in milliseconds, by which the command had reached this process. Default: now.
   * A command without a `sender` is the node's own, and stays out of the slow log.
   */
  begin(
    input: ByteCommand,
    origin: Origin,
    sink?: HitSink,
    receivedAt?: number,
    sender?: Sender,
  ): CommandResult | DeferredResult | undefined {
    const { samples } = this.#options
    const view = NodeCommand.of(input)
    const weight = samples === undefined ? 0 : samples.hotKeys.next()
    if (samples === undefined || weight === 0) return this.#execute(view, origin, sink, receivedAt, sender)
    const startedAt = receivedAt ?? this.#options.now()
    const result = this.#execute(view, origin, sink, receivedAt, sender)
    this.#recordLatency(result, startedAt, samples.record(view, weight * commandCountOf(view.operation)))
    return result
  }

  /**
   * Records a sampled command's latency. It is separate from `begin` because the closure would make V8 allocate a
   * context for every command.
   */
  #recordLatency(
    result: CommandResult | DeferredResult | undefined,
    startedAt: number,
    took: (ms: number) => void,
  ): void {
    const end = () => took(this.#options.now() - startedAt)
    if (result instanceof DeferredResult) result.onEnd(end)
    else end()
  }

  #execute(
    view: NodeCommand,
    origin: Origin,
    sink: HitSink | undefined,
    receivedAt: number | undefined,
    sender: Sender | undefined,
  ): CommandResult | DeferredResult | undefined {
    const { engine, caches, onEffects } = this.#options
    const isRead = view.type === 'get'
    const command = isRead ? view : applyCacheSettings(caches ?? noCaches, view)
    this.#readClocks(isRead ? receivedAt : undefined)
    this.#deferred.resetTimer()
    const result = engine.execute(command, origin, this.#moment, this.#deferred, sink)
    if (engine.hasEffects) onEffects(result === undefined || !engine.canDeferFlush ? 'awaited' : 'unawaited')
    if (result === undefined) return this.#defer(command, sender)
    // `typeof` is cheaper than comparing an object with the string HIT_IN_SINK.
    const executed = typeof result === 'string' ? undefined : result
    const bytes = executed === undefined ? (sink as HitSink).length : command.valueLength
    if (this.#mayBeSlow(command, bytes) && sender !== undefined)
      this.#timeExecution(command, sender, executed === undefined ? bytes : returnedBytesOf(executed.outcome))
    return executed
  }

  #defer(command: NodeCommand, sender: Sender | undefined): DeferredResult {
    const deferred = this.#deferred
    this.#deferred = new DeferredResult()
    if (sender === undefined) return deferred
    deferred.startTimer(this.#slowLog, command, sender)
    if (this.#mayBeSlow(command, command.valueLength)) this.#timeExecution(command, sender, 0, deferred)
    return deferred
  }

  /** Rules out most commands with three comparisons. */
  #mayBeSlow(command: NodeCommand, bytes: number): boolean {
    return bytes >= timedBytes || command.operation !== undefined || this.#moment.now >= this.#slowLog.lateAt
  }

  /** Measures how long a command has taken on this node so far, including its wait for the event loop. */
  #timeExecution(command: NodeCommand, sender: Sender, returnedBytes: number, deferred?: DeferredResult): void {
    const log = this.#slowLog
    const begunAt = this.#moment.now
    const bytes = Math.max(sentBytesOf(command), returnedBytes)
    const isCostly = bytes >= timedBytes || command.operation !== undefined
    if (!isCostly && begunAt < log.lateAt) return
    const arrivedAt = Math.min(begunAt, log.stalls.unreadSince)
    const now = isCostly ? this.#options.now() : begunAt
    const durationMs = now - arrivedAt
    const waitedFor = begunAt - arrivedAt > now - begunAt ? 'event-loop' : 'execution'
    if (deferred !== undefined) deferred.precededBy(waitedFor, arrivedAt, now)
    else if (durationMs >= log.thresholdMs && log.admits(waitedFor)) {
      const { client, commandName = command.operationType ?? command.type } = sender
      const { cache } = command
      log.add({ durationMs, command: commandName, cache, key: keyTextOf(command), bytes, waitedFor, client })
    }
  }

  prepare(): void {
    const { engine, store } = this.#options
    const { ring } = engine
    const { keys, frames } = this.keysAhead
    for (let at = 0; at < frames; at++) {
      const key = keys[at] as NodeCommand
      if (key.to === 0) continue
      key.token = ring.tokenOfRange(key)
      // Do not prefetch for a replicated set yet, because it reaches the store only after a replica has replied.
      if (key.type !== 'set' || ring.ownersPerToken === 1) store.queuePrefetch(key.token, key, key.isWrite)
    }
    store.prefetch()
  }

  /**
   * Updates the current time for the next command. A get may use its arrival time, so a batch of gets needs only one
   * clock read, which saves about 10%. A write always reads the clock, because the process may have paused since the
   * previous command. The write's version and fencing check must reflect that pause.
   */
  #readClocks(receivedAt?: number): void {
    const { now, wallMs } = this.#options
    const moment = this.#moment
    moment.now = receivedAt === undefined ? now() : Math.max(receivedAt, moment.now)
    if (moment.now - this.#wallReadAt < wallReadEveryMs) return
    this.#wallReadAt = moment.now
    moment.wallMs = wallMs()
  }
}
