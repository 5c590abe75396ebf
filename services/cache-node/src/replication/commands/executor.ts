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
import type { Copies, Moment } from '../engine.ts'
import type { HitSink } from '../hit-sink.ts'
import type { Origin } from '../ownership/decide.ts'
import { type Executed, HIT_IN_SINK } from './executed.ts'
import { Later } from './later.ts'

export type { Executed } from './executed.ts'

/** Dependencies is what the executor needs of the node around it. */
export interface Dependencies {
  readonly copies: Copies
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
export interface Ahead {
  /** Where whoever has several commands finds their keys first. */
  readonly keysAhead: KeysAhead
  /** prepare does for the keys that were found what can be done for all of them at a time: a hint, see Store.expect. */
  prepare(): void
}

const noCaches: Caches = new Map()
/** The wall clock is read again after so long: versions count in milliseconds, and asking it takes longer than a look-up. */
const wallReadEveryMs = 1

export class Executor implements Ahead {
  readonly keysAhead = new KeysAhead()
  readonly #dependencies: Dependencies
  readonly #moment: { now: number; wallMs: number } & Moment = { now: 0, wallMs: 0 }
  #wallReadAt = Number.NEGATIVE_INFINITY
  /** For the next command whose outcome is not known at once. */
  #later = new Later()

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
  }

  /** execute is begin for those who await: what comes later is a promise. */
  execute(command: ByteCommand, origin: Origin): Executed | Promise<Executed>
  execute(command: ByteCommand, origin: Origin, sink: HitSink): Executed | Promise<Executed> | undefined
  execute(command: ByteCommand, origin: Origin, sink?: HitSink): Executed | Promise<Executed> | undefined {
    const begun = this.begin(command, origin, sink)
    return begun instanceof Later ? new Promise((succeed, fail) => begun.tell({ succeed, fail })) : begun
  }

  /**
   * begin runs a command here or where it belongs. Throws, or fails later with, a RingholdError. With a sink, a hit of this
   * node goes there before it returns, and it returns undefined; everything else is returned as without one. `heardAt` is
   * when the command was in this process at the latest, in milliseconds on the monotonic clock. Default: now.
   */
  begin(asked: ByteCommand, origin: Origin, sink?: HitSink, heardAt?: number): Executed | Later | undefined {
    const { samples } = this.#dependencies
    const weight = samples === undefined ? 0 : samples.hotKeys.next()
    if (samples === undefined || weight === 0) return this.#execute(asked, origin, sink, heardAt)
    const begunAt = heardAt ?? this.#dependencies.now()
    const executed = this.#execute(asked, origin, sink, heardAt)
    this.#time(executed, begunAt, samples.note(asked, weight))
    return executed
  }

  /** Apart from begin, which would otherwise make room for what this function keeps with each command. */
  #time(executed: Executed | Later | undefined, begunAt: number, took: (ms: number) => void): void {
    const end = () => took(this.#dependencies.now() - begunAt)
    if (executed instanceof Later) executed.onEnd(end)
    else end()
  }

  #execute(
    asked: ByteCommand,
    origin: Origin,
    sink: HitSink | undefined,
    heardAt: number | undefined,
  ): Executed | Later | undefined {
    const { copies, caches, onEffects } = this.#dependencies
    const command = asked.type === 'get' ? asked : keepTo(caches ?? noCaches, CommandView.of(asked))
    this.#look(command.type === 'get' ? heardAt : undefined)
    const executed = copies.execute(command, origin, this.#moment, this.#later, sink)
    if (copies.hasEffects) onEffects(executed === undefined || !copies.isGathering ? 'awaited' : 'unawaited')
    if (executed === HIT_IN_SINK) return undefined
    if (executed !== undefined) return executed
    const later = this.#later
    this.#later = new Later()
    return later
  }

  prepare(): void {
    const { copies, store } = this.#dependencies
    const { ring } = copies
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
  #look(heardAt?: number): void {
    const { now, wallMs } = this.#dependencies
    const moment = this.#moment
    moment.now = heardAt === undefined ? now() : Math.max(heardAt, moment.now)
    if (moment.now - this.#wallReadAt < wallReadEveryMs) return
    this.#wallReadAt = moment.now
    moment.wallMs = wallMs()
  }
}
