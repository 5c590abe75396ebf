/**
 * Strays are entries of tokens that this node neither owns by its ring nor coordinates: what is left of an earlier
 * ownership. They go when every owner has them, and not before; how that is found out, stray-round.ts says.
 *
 * Two nodes with different rings cannot drop the same entry relying on each other: each needs the other to take itself
 * for an owner and to list the entry afterwards, and stops as soon as its own ring changes. Whoever became an owner
 * after it had begun to drop has stopped; whoever was one before lists only what it has not dropped.
 */
import { tokenCount } from '@ringhold/sdk/ring'
import type { Core } from '../context.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { CopyApplier } from '../rebalance/copy-applier.ts'
import { StrayRound } from './stray-round.ts'

/**
 * First pause before owners are asked, and after rounds in which nothing could go; it doubles up to the interval of comparisons.
 * The new owners are busy with getting the very entries, and nobody waits for the strays to go.
 */
const pauseMsMin = 2_000
/** The same, and where it ends, for a node that is off the ring: it stays for its strays alone, and has little time. */
const leavingPauseMsMin = 300
const leavingPauseMsMax = 600
/** Tokens, and entries here, of one round. */
const tokensMax = 1_024
const entriesMax = 4_096

/** Portion is what one round looks at: tokens with the same owners. */
interface Portion {
  readonly tokens: number[]
  readonly owners: readonly string[]
  entries: number
}

export interface StraysOptions {
  readonly core: Core
  readonly ownership: Ownership
  readonly applier: CopyApplier
}

export class Strays {
  readonly #core: Core
  readonly #ownership: Ownership
  readonly #applier: CopyApplier
  /** Under which ring it began, in changes. */
  #ringChanges: number
  #underWay: StrayRound | undefined
  #pauseMs = 0
  #dueAt = 0
  /** What the present pass has still to do. */
  #portions: Portion[] = []
  #droppedInPass = 0

  constructor({ core, ownership, applier }: StraysOptions) {
    this.#core = core
    this.#ownership = ownership
    this.#applier = applier
    this.#ringChanges = core.ringChanges
  }

  get tokens(): number {
    let tokens = 0
    for (let token = 0; token < tokenCount; token++) if (this.#isLeft(token)) tokens++
    return tokens
  }

  get entries(): number {
    let entries = 0
    for (let token = 0; token < tokenCount; token++) entries += this.#entriesOf(token)
    return entries
  }

  tick(): void {
    if (this.#core.ringChanges !== this.#ringChanges) this.#beginAnew()
    if (this.#underWay !== undefined || this.#core.now < this.#dueAt) return
    this.#portions = this.#plan()
    this.#go()
  }

  #beginAnew(): void {
    this.#ringChanges = this.#core.ringChanges
    this.#underWay = undefined
    this.#pauseMs = this.#pauses.min
    this.#dueAt = this.#core.now + this.#pauseMs
    this.#portions = []
    this.#droppedInPass = 0
  }

  /** Goes through one round after another until the pass is over. */
  #go(): void {
    const portion = this.#portions.pop()
    if (portion === undefined) return void this.#endPass()
    const { owners } = portion
    // Some may have gone, or have become this node's, since the pass began.
    const tokens = portion.tokens.filter((token) => this.#isLeft(token))
    if (tokens.length === 0) return void this.#go()
    const ended = (dropped: number): void => {
      if (this.#underWay !== round) return
      this.#underWay = undefined
      this.#droppedInPass += dropped
      this.#go()
    }
    const round = new StrayRound({ core: this.#core, applier: this.#applier, owners, tokens, ended })
    this.#underWay = round
    round.begin()
  }

  #entriesOf(token: number): number {
    return this.#isForeign(token) ? this.#core.store.digest(token).entries : 0
  }

  /** Returns whether this node has entries or a version floor of a token, which its owners have yet to take over. */
  #isLeft(token: number): boolean {
    const { store } = this.#core
    return (store.digest(token).entries > 0 || store.floors.dropped(token) > 0) && this.#isForeign(token)
  }

  #isForeign(token: number): boolean {
    return !this.#ownership.isOwner(token) && this.#ownership.state(token) === 'none'
  }

  /** All strays whose owners are there, those with the same owners together. */
  #plan(): Portion[] {
    const { ring } = this.#core
    const portions: Portion[] = []
    const open = new Map<string, Portion>()
    for (let token = 0; token < tokenCount; token++) {
      if (!this.#isLeft(token)) continue
      const { entries } = this.#core.floors.digest(token)
      const owners = ring.owners(token)
      if (owners.length === 0 || owners.some((name) => this.#core.isAway(name))) continue
      let portion = open.get(owners.join())
      if (portion === undefined || portion.tokens.length >= tokensMax || portion.entries >= entriesMax) {
        portion = { tokens: [], owners, entries: 0 }
        portions.push(portion)
        open.set(owners.join(), portion)
      }
      portion.tokens.push(token)
      portion.entries += entries
    }
    return portions
  }

  #endPass(): void {
    const { min, max } = this.#pauses
    this.#pauseMs = this.#droppedInPass > 0 ? min : Math.min(max, this.#pauseMs * 2)
    this.#dueAt = this.#core.now + this.#pauseMs
    this.#droppedInPass = 0
  }

  get #pauses(): { readonly min: number; readonly max: number } {
    const { ring, self, settings } = this.#core
    const isOnRing = ring.members.some(({ name }) => name === self)
    if (!isOnRing) return { min: leavingPauseMsMin, max: leavingPauseMsMax }
    return { min: pauseMsMin, max: settings.compareIntervalMs }
  }
}
