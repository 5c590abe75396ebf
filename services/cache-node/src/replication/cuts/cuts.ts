/**
 * Cuts: clearing a whole cache, or all entries with a tag, in a moment. A cut says that all of these up to a version are deleted;
 * stores check it wherever they look an entry up or put one in, and free the memory later.
 *
 *      clear ─► all know cuts ─► to everybody: it is coming ─► the next version above all clocks ─► to everybody ─► done
 *
 * It guarantees: what was acknowledged before the clear began is gone on every node when it is done, and does not come
 * back. What is written afterwards stays, for whoever has the cut gives higher versions. Who was away learns of it by the
 * answers to its claims, before it coordinates anything again. Of two cuts of one cache or tag the higher one counts.
 *
 * A cut is remembered as long as deletes are: who was away for longer rejoins empty. Where there are too many of tags, the older
 * half become one cut of their cache.
 */
import { type CommandView, capabilities, defaultLimits, RingholdError } from '@ringhold/sdk/protocol'
import type { Core } from '../base/core.ts'
import type { AskSettled, Cut } from '../base/peer-request.ts'
import { Keepers } from './keepers.ts'

/** Known is a cut that this node has heard of, and until when it is to be remembered. */
interface Known extends Omit<Cut, 'ttlMs'> {
  readonly keptUntil: number
  readonly heardAt: number
}

/** What is to be deleted: with tags, the entries that have one of them. */
export interface Cutting {
  readonly cache: string
  /** See tag-hash.ts. */
  readonly tags?: readonly number[]
}

/** Spread is a message to some members. */
interface Spread {
  readonly cuts: readonly Cut[]
  readonly needs: number
  /** Those that have not answered yet, and when to ask them again. */
  readonly silent: Map<string, number>
  readonly dueAt: number
  readonly done: Done
}

type Done = (error?: RingholdError) => void

/** As long as it may take until a member that does not answer is declared dead. */
const spreadMsMax = 10_000
/** Clears at a time. */
const spreadsMax = 1_000
/** Cuts of tags that are kept: all of them go with the answer to a claim. */
export const tagCutsMax = 32_768
/** For how long each is passed on after it was heard of. */
const passedOnMs = 60_000

export class Cuts {
  readonly #core: Core
  /** In the order in which they were heard of. */
  readonly #known = new Map<string, Known>()
  readonly #open = new Set<Spread>()
  #tagCuts = 0
  #nextTellAt = 0
  readonly #cutKeepers: Keepers
  readonly #largeKeepers: Keepers

  constructor(core: Core) {
    this.#core = core
    const keepersOf = (what: string, needs: number) =>
      new Keepers(core, what, (names, done) => this.#tell(names, [], done, needs))
    this.#cutKeepers = keepersOf('tags', capabilities.cuts)
    this.#largeKeepers = keepersOf(`values of more than ${defaultLimits.valueBytesMax} bytes`, capabilities.largeValues)
  }

  /** Whether nothing is under way. */
  get isQuiet(): boolean {
    return this.#open.size === 0
  }

  /** all are the cuts that this node knows of. */
  all(): Cut[] {
    return this.#heardSince(Number.NEGATIVE_INFINITY)
  }

  /** take takes over what others know of. */
  take(cuts: readonly Cut[]): void {
    const { store, leases, watches, clock, now } = this.#core
    for (const { cache, tag, version: from, ttlMs, isComing } of cuts) {
      const id = idOf({ cache, tag })
      const before = this.#known.get(id)
      const highest = Math.max(before?.version ?? 0, this.#known.get(cache)?.version ?? 0)
      if (ttlMs <= 0 || from <= highest) continue
      // An entry that is touched between the two would be above the second one.
      const version = isComing ? Math.max(from, clock.last) : from
      // Anew, so that it is the last.
      this.#known.delete(id)
      this.#known.set(id, { cache, tag, version, keptUntil: now + ttlMs, heardAt: now })
      if (tag === undefined) this.#forgetTags(cache, version)
      else if (before === undefined) this.#tagCuts++
      this.#core.hear(version)
      store.cut({ cache, tag, version }, now)
      // What is being loaded may be of before.
      leases.cut(cache, tag)
      watches.cleared(cache)
      if (!isComing) this.#core.effects.push({ type: 'cut', cache, isOfTag: tag !== undefined })
    }
    if (this.#tagCuts > tagCutsMax) this.#fold()
  }

  /** cut deletes everything in a cache, or all entries with a tag; `done` is called once. */
  cut({ cache, tags }: Cutting, done: Done): void {
    if (this.#open.size >= spreadsMax)
      return void done(new RingholdError('RINGHOLD_OVERLOADED', { retryAfterMs: 1_000 }))
    const { clock, settings } = this.#core
    const newCuts = (isComing: boolean): Cut[] => {
      const cut = { cache, version: clock.next(this.#core.wallMs), ttlMs: settings.tombstoneGraceMs, isComing }
      return tags === undefined ? [cut] : tags.map((tag) => ({ ...cut, tag }))
    }
    const unlessFailed =
      (next: () => void): Done =>
      (error) =>
        error === undefined ? next() : done(error)
    const finish = () => this.#takeAndTell(newCuts(false), done)
    const announce = () => this.#takeAndTell(newCuts(true), unlessFailed(finish))
    // A cut that one member refuses must not have deleted anything at the others.
    this.#cutKeepers.ensure(unlessFailed(announce))
  }

  #takeAndTell(cuts: readonly Cut[], done: Done): void {
    this.take(cuts)
    this.#tell(this.#core.peers, cuts, done)
  }

  /**
   * isKept tells whether all members can keep what a command writes; false: that is being asked. Throws RINGHOLD_UNSUPPORTED where
   * one cannot.
   */
  isKept({ type, tags, value }: CommandView): boolean {
    if (type !== 'set') return true
    const areTagsKept = tags === undefined || this.#cutKeepers.areAll()
    return areTagsKept && (value.length <= defaultLimits.valueBytesMax || this.#largeKeepers.areAll())
  }

  tick(): void {
    const { now, settings, random } = this.#core
    const isToTell = this.#known.size > 0 && now >= this.#nextTellAt
    if (this.isQuiet && !isToTell) return
    const peers = new Set(this.#core.peers)
    for (const spread of this.#open) {
      for (const [name, retryAt] of spread.silent) {
        if (!peers.has(name)) spread.silent.delete(name)
        else if (retryAt <= now) this.#ask(spread, name)
      }
      const detail = `no answer from ${[...spread.silent.keys()].join(', ')}`
      if (spread.silent.size === 0) this.#end(spread)
      else if (spread.dueAt <= now) this.#end(spread, new RingholdError('RINGHOLD_OWNER_TIMEOUT', { detail }))
    }
    if (!isToTell) return
    this.#nextTellAt = now + settings.compareIntervalMs
    for (const [id, cut] of this.#known) {
      if (cut.keptUntil <= now && this.#core.store.forgetCut(cut, cut.heardAt)) this.#forget(id, cut)
    }
    // Whoever missed one hears of it from somebody.
    const cuts = this.#heardSince(now - passedOnMs)
    const peer = [...peers][Math.floor(random() * peers.size)]
    if (peer !== undefined && cuts.length > 0) this.#core.ask(peer, { type: 'cut', cuts }, () => {})
  }

  #heardSince(since: number): Cut[] {
    const { now } = this.#core
    const cuts: Cut[] = []
    for (const { cache, tag, version, keptUntil, heardAt } of this.#known.values())
      if (heardAt >= since) cuts.push({ cache, tag, version, ttlMs: keptUntil - now })
    return cuts
  }

  #forget(id: string, { tag }: Known): void {
    this.#known.delete(id)
    if (tag !== undefined) this.#tagCuts--
  }

  /** A cut of the whole cache covers those of its tags that are not higher. */
  #forgetTags(cache: string, version: number): void {
    if (this.#tagCuts === 0) return
    for (const [id, cut] of this.#known) {
      if (cut.cache === cache && cut.tag !== undefined && cut.version <= version) this.#forget(id, cut)
    }
  }

  #fold(): void {
    const highest = new Map<string, Cut>()
    let left = tagCutsMax / 2
    for (const { cache, tag, version, keptUntil } of this.#known.values()) {
      if (tag === undefined) continue
      if (left-- === 0) break
      if (version <= (highest.get(cache)?.version ?? 0)) continue
      highest.set(cache, { cache, version, ttlMs: keptUntil - this.#core.now })
    }
    this.#core.log('info', 'there are too many cuts of tags: older entries of their caches count as deleted')
    this.take([...highest.values()])
  }

  /** `needs`: what each of them has to know besides. */
  #tell(names: readonly string[], cuts: readonly Cut[], done: Done, needs = 0): void {
    const { now } = this.#core
    const spread = { cuts, needs, silent: new Map(names.map((name) => [name, now])), dueAt: now + spreadMsMax, done }
    this.#open.add(spread)
    for (const name of names) this.#ask(spread, name)
    if (names.length === 0) this.#end(spread)
  }

  #ask(spread: Spread, name: string): void {
    const { settings, now } = this.#core
    const { cuts, needs } = spread
    spread.silent.set(name, now + settings.askTimeoutMs)
    this.#core.ask(name, { type: 'cut', cuts, needs }, (outcome: AskSettled) => {
      const reply = outcome.type === 'reply' ? outcome.reply : undefined
      if (!this.#open.has(spread)) return
      if (reply?.type === 'refused') return this.#end(spread, reply.error)
      if (reply?.type !== 'noted') return void spread.silent.set(name, this.#core.now + settings.claimRetryMs)
      spread.silent.delete(name)
      if (spread.silent.size === 0) this.#end(spread)
    })
  }

  #end(spread: Spread, error?: RingholdError): void {
    if (this.#open.delete(spread)) spread.done(error)
  }
}

/** No cache name has a slash. */
function idOf({ cache, tag }: Pick<Cut, 'cache' | 'tag'>): string {
  return tag === undefined ? cache : `${cache}/${tag}`
}
