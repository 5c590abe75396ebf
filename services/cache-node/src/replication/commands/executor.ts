/**
 * The one entrance of faces: execute(command, origin) → outcome. REST, streams and whatever comes later are thin faces
 * on it. It hands the command to Copies, which checks it and knows who executes it (writes/routing.ts).
 *
 * Reads, and writes that wait for nobody, are answered in the call; only what waits gets a Later, or a promise.
 */
import { type ByteCommand, CommandView, KeysAhead } from '@ringhold/sdk/protocol'
import { type Caches, keepTo } from '../../config/caches.ts'
import type { CommandSamples } from '../../observability/command-samples.ts'
import type { Store } from '../../store/store.ts'
import type { Moment, ReplicationEngine } from '../engine.ts'
import type { HitSink } from '../hit-sink.ts'
import type { Origin } from '../ownership/decide.ts'
import { type CommandResult, HIT_IN_SINK } from './executed.ts'
import { DeferredResult } from './later.ts'

export type { CommandResult } from './executed.ts'

/** Dependencies is what the executor needs of the node around it. */
export interface ExecutorOptions {
  readonly engine: ReplicationEngine
  readonly store: Store
  /** What is set for single caches. Default: nothing. */
  readonly caches?: Caches
  /** What looks at some of the commands. Default: nothing does. */
  readonly samples?: CommandSamples
  /** Milliseconds on the monotonic clock. */
  readonly now: () => number
  /** Milliseconds since 1970 on the wall clock. */
  readonly wallMs: () => number
  /** Called when there are effects to take from the copies: the later that is done, the more leave together. */
  readonly onEffects: (effects: 'awaited' | 'unawaited') => void
}

/** Ahead is what prepares for commands that are about to come to execute. */
export interface Prefetcher {
  /** Where whoever has several commands finds their keys first. */
  readonly keysAhead: KeysAhead
  /** prepare does for the keys that were found what can be done for all of them at a time: a hint, see Store.expect. */
  prepare(): void
}

const noCaches: Caches = new Map()
/** The wall clock is read again after so long: versions count in milliseconds, and asking it takes longer than a look-up. */
const wallReadEveryMs = 1

export class Executor implements Prefetcher {
  readonly keysAhead = new KeysAhead()
  readonly #options: ExecutorOptions
  readonly #moment: { now: number; wallMs: number } & Moment = { now: 0, wallMs: 0 }
  #wallReadAt = Number.NEGATIVE_INFINITY
  /** For the next command whose outcome is not known at once. */
  #deferred = new DeferredResult()

  constructor(options: ExecutorOptions) {
    this.#options = options
  }

  /** execute is begin for those who await: what comes later is a promise. */
  execute(command: ByteCommand, origin: Origin): CommandResult | Promise<CommandResult>
  execute(command: ByteCommand, origin: Origin, sink: HitSink): CommandResult | Promise<CommandResult> | undefined
  execute(command: ByteCommand, origin: Origin, sink?: HitSink): CommandResult | Promise<CommandResult> | undefined {
    const begun = this.begin(command, origin, sink)
    return begun instanceof DeferredResult ? new Promise((succeed, fail) => begun.deliverTo({ succeed, fail })) : begun
  }

  /**
   * begin runs a command here or where it belongs. Throws, or fails later with, a RingholdError. With a sink, a hit of this
   * node goes there before it returns, and it returns undefined; everything else is returned as without one. `heardAt` is
   * when the command was in this process at the latest, in milliseconds on the monotonic clock. Default: now.
   */
  begin(
    input: ByteCommand,
    origin: Origin,
    sink?: HitSink,
    receivedAt?: number,
  ): CommandResult | DeferredResult | undefined {
    const { samples } = this.#options
    const weight = samples === undefined ? 0 : samples.hotKeys.next()
    if (samples === undefined || weight === 0) return this.#execute(input, origin, sink, receivedAt)
    const startedAt = receivedAt ?? this.#options.now()
    const result = this.#execute(input, origin, sink, receivedAt)
    this.#recordLatency(result, startedAt, samples.note(input, weight))
    return result
  }

  /** Apart from begin, which would otherwise make room for what this function keeps with each command. */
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
    input: ByteCommand,
    origin: Origin,
    sink: HitSink | undefined,
    receivedAt: number | undefined,
  ): CommandResult | DeferredResult | undefined {
    const { engine, caches, onEffects } = this.#options
    const command = input.type === 'get' ? input : keepTo(caches ?? noCaches, CommandView.of(input))
    this.#readClocks(command.type === 'get' ? receivedAt : undefined)
    const result = engine.execute(command, origin, this.#moment, this.#deferred, sink)
    if (engine.hasEffects) onEffects(result === undefined || !engine.canDeferFlush ? 'awaited' : 'unawaited')
    if (result === HIT_IN_SINK) return undefined
    if (result !== undefined) return result
    const deferred = this.#deferred
    this.#deferred = new DeferredResult()
    return deferred
  }

  prepare(): void {
    const { engine, store } = this.#options
    const { ring } = engine
    const { keys, frames } = this.keysAhead
    for (let at = 0; at < frames; at++) {
      const key = keys[at] as CommandView
      if (key.to === 0) continue
      key.token = ring.tokenOfRange(key)
      store.queuePrefetch(key.token, key, key.isWrite)
    }
    store.prefetch()
  }

  /**
   * A get may be answered as of when it was heard, for it was under way by then: of many that came together one look at the
   * clock is enough, and they take a tenth less. Whatever changes something is stamped and fenced as of now: the process may
   * have been stopped between two commands.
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
