/**
 * StrayRound: some tokens that are not this node's, with the same owners, and what has to be known before entries of
 * theirs may go: that every owner takes itself for one, and holds what is here.
 *
 *      compare with each owner ──► equal at all: all of it goes
 *                  │ differs
 *                  └─► list at each owner, one after another ──► what all of them list at its version or higher goes
 *
 * To be compared with twice makes an owner pull what it lacks; the next round finds it there. It also makes whoever
 * coordinates the token look at what is here, and have it let go of what is out of date: so owners are compared with
 * though another one does not answer, and nothing can be dropped.
 *
 * Of a token with a version floor, owners need not hold the tombstones. Instead, no owner may list an entry that is
 * deleted here, and the owners adopt the floor when the last entry has gone.
 */
import type { Core } from '../context.ts'
import { keyReferenceText } from '../key-reference.ts'
import type { CopyApplier } from '../rebalance/copy-applier.ts'
import { TokenSet } from '../token-set.ts'
import type { AskSettled, KeyVersion, PeerReply, TokenDigest } from '../wire/messages.ts'

/** Entries that one round looks at. */
const candidatesMax = 16_384
/** Entries that one round asks a replica for. */
const evictedPerRound = 256
/** Lists are short beside copies. */
const listShare = 1 / 4

interface Candidate {
  readonly keyVersion: KeyVersion
  /** How many owners have listed it, in their order. */
  covers: number
}

export interface StrayRoundOptions {
  readonly core: Core
  readonly applier: CopyApplier
  readonly tokens: readonly number[]
  readonly owners: readonly string[]
  /** Called at the end, with how many entries went. */
  readonly ended: (dropped: number) => void
}

export class StrayRound {
  readonly #options: StrayRoundOptions
  readonly #core: Core
  readonly #digests: TokenDigest[]
  readonly #differing = new TokenSet()
  /** Tokens of which an owner still holds an entry that is deleted here. Nothing of these is dropped. */
  readonly #outdated = new TokenSet()
  readonly #candidates = new Map<string, Candidate>()
  /** When it began, in changes of the ring: what owners say is worth nothing after the next. */
  readonly #ringChanges: number
  /** Whether an owner did not say what it lacks. */
  #isUnanswered = false

  constructor(options: StrayRoundOptions) {
    this.#options = options
    this.#core = options.core
    this.#ringChanges = options.core.ringChanges
    this.#digests = options.tokens.map((token) => this.#core.floors.digest(token, true))
  }

  begin(): void {
    this.#compare(0)
  }

  #compare(rank: number): void {
    const owner = this.#options.owners[rank]
    if (owner === undefined) {
      if (this.#isUnanswered) this.#options.ended(0)
      else this.#dropEqual()
      return
    }
    this.#core.ask(owner, { type: 'compare', digests: this.#digests }, (outcome) => {
      if (this.#core.ringChanges !== this.#ringChanges) {
        this.#options.ended(0)
        return
      }
      const reply = outcome.type === 'reply' && outcome.reply.type === 'compared' ? outcome.reply : undefined
      if (reply === undefined) this.#isUnanswered = true
      // Known is also what an owner could not take over: it does not have that.
      for (const theirs of [...(reply?.differing ?? []), ...(reply?.known ?? [])]) {
        this.#differing.add(theirs.token)
        this.#core.floors.follow(theirs)
      }
      this.#compare(rank + 1)
    })
  }

  /** Drops tokens that are the same everywhere, if nothing has come to them since. */
  #dropEqual(): void {
    const { store, floors } = this.#core
    const equal: number[] = []
    let dropped = 0
    for (const digest of this.#digests) {
      if (this.#differing.has(digest.token) || !floors.matches(digest)) continue
      equal.push(digest.token)
      dropped += digest.entries
    }
    if (equal.length > 0) store.drop(equal)
    if (this.#differing.size === 0) this.#options.ended(dropped)
    else {
      this.#gather()
      this.#list(0, undefined, dropped)
    }
  }

  /** Gathers what is here of the tokens that differ. */
  #gather(): void {
    const { store, floors, now, settings } = this.#core
    const omitsTombstones = (token: number): boolean => floors.isInUse(token)
    const bytesMax = settings.pageBytesMax * listShare
    let cursor: number | undefined
    do {
      const tokens = (token: number): boolean => this.#differing.has(token)
      const page = store.list({ tokens, cursor, changesMax: candidatesMax, bytesMax, omitsTombstones }, now)
      for (const { place, version } of page.keyVersions) {
        const keyVersion = { cache: place.cache, key: place.key, version }
        this.#candidates.set(keyReferenceText(keyVersion), { keyVersion, covers: 0 })
      }
      cursor = page.cursor
    } while (cursor !== undefined && this.#candidates.size < candidatesMax)
  }

  #list(rank: number, cursor: number | undefined, dropped: number): void {
    const owner = this.#options.owners[rank]
    if (owner === undefined) {
      this.#dropCovered(dropped)
      return
    }
    const bytesMax = this.#core.settings.pageBytesMax * listShare
    this.#core.ask(owner, { type: 'list', tokens: this.#differing, cursor, bytesMax }, (outcome) => {
      const reply = this.#replyOf(outcome, 'keyVersions')
      if (reply === undefined) return
      for (const keyVersion of reply.keyVersions) {
        const candidate = this.#candidates.get(keyReferenceText(keyVersion))
        if (candidate?.covers === rank && keyVersion.version >= candidate.keyVersion.version) candidate.covers++
        if (candidate === undefined && !keyVersion.isTombstone) this.#checkDeleted(keyVersion)
      }
      if (reply.cursor === undefined) this.#askForEvicted(rank, () => this.#list(rank + 1, undefined, dropped))
      else this.#list(rank, reply.cursor, dropped)
    })
  }

  #dropCovered(droppedBefore: number): void {
    const { applier, owners } = this.#options
    const { store, floors, now } = this.#core
    let dropped = droppedBefore
    for (const { keyVersion, covers } of this.#candidates.values()) {
      const place = applier.placeOf(keyVersion)
      if (covers < owners.length || this.#outdated.has(place.token)) continue
      if (!store.discard(place, keyVersion.version, now)) continue
      store.floors.markIncomplete(place.token)
      dropped++
    }
    const emptied = [...this.#differing].filter(
      (token) => floors.isInUse(token) && !this.#outdated.has(token) && store.entriesDigest(token).entries === 0,
    )
    for (const token of emptied) store.floors.markIncomplete(token)
    const digests = emptied.map((token) => floors.digest(token, true))
    this.#handOverFloors(digests, 0, dropped)
  }

  /**
   * Asks a replica for the entries that the coordinator lists and it does not. If it has evicted one for lack of memory,
   * it will not take it again, and answers with a tombstone for the older versions.
   */
  #askForEvicted(rank: number, next: () => void): void {
    const unlisted = [...this.#candidates.values()].filter(({ covers }) => covers === rank).slice(0, evictedPerRound)
    if (rank === 0 || unlisted.length === 0) {
      next()
      return
    }
    const references = unlisted.map(({ keyVersion }) => keyVersion)
    this.#core.ask(this.#options.owners[rank] as string, { type: 'fetch', references }, (outcome) => {
      const reply = this.#replyOf(outcome, 'copies')
      if (reply === undefined) return
      for (const copy of reply.copies) {
        const candidate = this.#candidates.get(keyReferenceText(copy))
        if (candidate?.covers === rank && copy.version >= candidate.keyVersion.version - 1) candidate.covers++
      }
      next()
    })
  }

  /** Notes an entry of an owner that a tombstone or the floor here covers. The coordinator learns that by pulling. */
  #checkDeleted(keyVersion: KeyVersion): void {
    const { store, floors, now } = this.#core
    if (!store.floors.isActive) return
    const place = this.#options.applier.placeOf(keyVersion)
    if (!floors.isInUse(place.token)) return
    const isOlder = keyVersion.version < (store.version(place, now) ?? 0)
    if (isOlder || floors.isBelowFloor(place, keyVersion.version)) this.#outdated.add(place.token)
  }

  /** Has each owner adopt the floors of tokens without entries, and then drops what is left of these tokens. */
  #handOverFloors(digests: readonly TokenDigest[], rank: number, dropped: number): void {
    const { store, floors } = this.#core
    const owner = this.#options.owners[rank]
    if (owner !== undefined && digests.length > 0) {
      this.#core.ask(owner, { type: 'compare', digests }, (outcome) => {
        if (this.#replyOf(outcome, 'compared') !== undefined) this.#handOverFloors(digests, rank + 1, dropped)
      })
      return
    }
    const unchanged = digests.filter((digest) => floors.matches(digest)).map(({ token }) => token)
    if (unchanged.length > 0) store.drop(unchanged)
    this.#options.ended(dropped + unchanged.length)
  }

  /** The reply if it is of that type; otherwise the round is over. */
  #replyOf<T extends PeerReply['type']>(outcome: AskSettled, type: T): Extract<PeerReply, { type: T }> | undefined {
    const isSaid = outcome.type === 'reply' && outcome.reply.type === type
    if (isSaid && this.#core.ringChanges === this.#ringChanges) return outcome.reply as Extract<PeerReply, { type: T }>
    this.#options.ended(0)
    return undefined
  }
}
