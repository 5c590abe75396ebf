/**
 * Hints: which keys an owner missed while it did not answer. When it answers again it is sent what these keys hold then,
 * in the order in which they were written. A hint is a key, not a value: small, and never out of date. It goes with the identity
 * of the write, as far as that made what the key holds or is counted in it: the owner must know it when it comes again.
 *
 * They are bounded in bytes and in age; what is let go is left to repair.
 */
import type { Version } from '@ringhold/sdk/protocol'
import type { Change, KeyLocation } from '../../store/store.ts'
import type { Repair } from '../anti-entropy/repair.ts'
import type { Core } from '../context.ts'
import type { Identity } from '../dedup/dedup-table.ts'
import { copyOf } from '../record.ts'
import { TokenSet } from '../token-set.ts'
import type { AskSettled, Copy } from '../wire/messages.ts'
import type { Write } from './write.ts'

/** Missed is a write that an owner lacks. */
type Missed = Pick<Write, 'place' | 'change' | 'identity'>

/** What a hint takes beyond its key. */
const overheadBytes = 64
/** Hints of one request at most. */
const batchMax = 256
/** A large replay gets more time, because repeating one that is merely slow would add to the load that delays it. */
const slowestBytesPerMs = 2_048

interface Hint {
  readonly place: KeyLocation
  readonly version: Version
  readonly identity: Identity | undefined
  readonly at: number
}

interface Backlog {
  hints: Hint[]
  bytes: number
  /** How many of them are on their way. */
  underWay: number
}

export interface HintsOptions {
  readonly core: Core
  readonly repair: Pick<Repair, 'ownerMissed'>
}

/** Returns the idempotency key of a write if the key's present record is that write, or a counter that includes it. */
export function identityIn(
  change: Change,
  { version, identity }: Pick<Hint, 'version' | 'identity'>,
): Identity | undefined {
  const isIncluded = change.version === version || (change.version > version && identity?.answer?.type === 'counted')
  return isIncluded ? identity : undefined
}

export class Hints {
  readonly #core: Core
  readonly #repair: Pick<Repair, 'ownerMissed'>
  readonly #backlogs = new Map<string, Backlog>()
  #size = 0
  #tryAt = 0

  constructor({ core, repair }: HintsOptions) {
    this.#core = core
    this.#repair = repair
  }

  get size(): number {
    return this.#size
  }

  /** The tokens with undelivered hints for a node that still owns them. */
  get tokens(): TokenSet {
    const tokens = new TokenSet()
    for (const [owner, { hints }] of this.#backlogs) {
      for (const token of TokenSet.of(hints.map(({ place }) => place.token))) {
        if (this.#core.ring.owners(token).includes(owner)) tokens.add(token)
      }
    }
    return tokens
  }

  /** keep remembers that an owner missed a key, or gives up when there is no room for that. */
  keep(owner: string, { place: { token, cache, key }, change: { version }, identity }: Missed): void {
    const backlog = this.#backlog(owner)
    const bytes = key.length + overheadBytes
    if (backlog.bytes + bytes > this.#core.settings.hintBytesMax) {
      this.giveUp(owner, { token })
      return
    }
    // The key is part of what was received: a copy does not keep all of that.
    const place = { token, cache, key: new Uint8Array(key) }
    // A taken value would use the memory that hints save, so only the idempotency key of a take is kept.
    const known = identity?.answer?.type === 'hit' ? { ...identity, answer: undefined } : identity
    backlog.hints.push({ place, version, identity: known, at: this.#core.now })
    backlog.bytes += bytes
    this.#size++
  }

  /** giveUp leaves it to repair what an owner missed. */
  giveUp(owner: string, { token }: Pick<KeyLocation, 'token'>): void {
    this.#repair.ownerMissed(token, owner)
  }

  /** replay sends an owner what it missed, one request at a time. */
  replay(owner: string): void {
    const backlog = this.#backlogs.get(owner)
    if (backlog === undefined || backlog.underWay > 0 || this.#core.isAway(owner)) return
    const copies: Copy[] = []
    const places: KeyLocation[] = []
    let bytes = 0
    while (copies.length + 1 < batchMax && bytes < this.#core.settings.pageBytesMax) {
      const hint = backlog.hints[backlog.underWay]
      if (hint === undefined) break
      backlog.underWay++
      const copy = this.#copy(hint)
      if (copy === undefined) continue
      copies.push(copy)
      places.push(hint.place)
      bytes += copy.type === 'entry' ? copy.value.length : 0
    }
    if (copies.length === 0) {
      this.#delivered(owner, backlog)
      return
    }
    const timeoutMs = this.#core.settings.replicaTimeoutMs + Math.floor(bytes / slowestBytesPerMs)
    const settled = (outcome: AskSettled) => this.#settled(owner, backlog, { places, outcome })
    this.#core.ask(owner, { type: 'apply', copies }, settled, timeoutMs)
  }

  /** clear forgets all: what they stand for is not in the store any more. */
  clear(): void {
    this.#backlogs.clear()
    this.#size = 0
  }

  /** tick lets go of what is too old, and tries owners that have said nothing for a while. */
  tick(): void {
    const { now, settings } = this.#core
    if (now < this.#tryAt || this.#size === 0) return
    this.#tryAt = now + settings.replicaTimeoutMs
    for (const [owner, backlog] of this.#backlogs) {
      if (backlog.underWay === 0) this.#expire(owner, backlog)
      this.replay(owner)
    }
  }

  #expire(owner: string, backlog: Backlog): void {
    const since = this.#core.now - this.#core.settings.hintMs
    let old = 0
    for (let hint = backlog.hints[0]; hint !== undefined && hint.at < since; hint = backlog.hints[++old]) {
      this.giveUp(owner, hint.place)
    }
    this.#drop(owner, backlog, old)
  }

  #settled(owner: string, backlog: Backlog, { places, outcome }: { places: KeyLocation[]; outcome: AskSettled }): void {
    if (this.#backlogs.get(owner) !== backlog) return
    if (outcome.type !== 'reply' || outcome.reply.type !== 'applied') {
      backlog.underWay = 0
      return
    }
    const { results } = outcome.reply
    for (const [at, place] of places.entries()) if (results[at] !== 'held') this.giveUp(owner, place)
    this.#delivered(owner, backlog)
  }

  #delivered(owner: string, backlog: Backlog): void {
    const delivered = backlog.underWay
    backlog.underWay = 0
    this.#drop(owner, backlog, delivered)
    if (delivered > 0) this.replay(owner)
  }

  #drop(owner: string, backlog: Backlog, count: number): void {
    for (const { place } of backlog.hints.splice(0, count)) backlog.bytes -= place.key.length + overheadBytes
    this.#size -= count
    if (backlog.hints.length === 0) this.#backlogs.delete(owner)
  }

  #copy({ place, version, identity }: Hint): Copy | undefined {
    const { store, now } = this.#core
    const change = store.change(place, now)
    // The owner may hold an older version of a key that has been deleted, expired or evicted here since.
    if (change === undefined) return this.#core.floors.tombstoneFor(place)
    return copyOf(place, change, now, identityIn(change, { version, identity }))
  }

  #backlog(owner: string): Backlog {
    let backlog = this.#backlogs.get(owner)
    if (backlog === undefined) {
      backlog = { hints: [], bytes: 0, underWay: 0 }
      this.#backlogs.set(owner, backlog)
    }
    return backlog
  }
}
