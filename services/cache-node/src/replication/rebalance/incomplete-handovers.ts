/**
 * Detects on a remaining node that a leaving member has taken the last copies of entries with it. This needs no message
 * from that member, so it also works if the member was killed. A ring token has lost entries in two cases:
 *
 *      - This node was still pulling it when the last of its holders ended. The claim reported the number of entries.
 *      - All of its owners had ended before this node claimed it. The number is estimated from other ring tokens,
 *        and is too low if most of them are empty.
 *
 * A handover that ends early is not reported if a remaining owner has the entries, because repair restores the copies.
 * A crash also begins a series of leaves, because it leaves last copies behind, but only leaving members are reported.
 */
import { isGone, type View } from '@ringhold/sdk/internal/membership'
import type { Ring } from '@ringhold/sdk/ring'
import type { Completeness } from '../completeness.ts'
import type { ReplicationContext } from '../context.ts'
import type { Ownership } from '../ownership/ownership.ts'
import { tokensOf } from '../ring-tokens.ts'
import type { TokenSet } from '../token-set.ts'
import type { TokenDigest } from '../wire/messages.ts'
import type { Pull } from './pull-queue.ts'
import type { PullListener, Pulls } from './pulls.ts'

/** The number of incomplete handovers that the statistics list. */
const listedHandoversMax = 16
/** The time without a leave or copying that ends a series of leaves. Copying starts with a delay, and has pauses. */
const seriesGapMs = 3_000

/** A member that ended with the last copies of ring tokens that this node now coordinates. */
export interface IncompleteHandover {
  readonly node: string
  readonly tokens: number
  /** The estimated number of lost entries. */
  readonly entries: number
  readonly agoMs: number
}

export interface IncompleteHandoversOptions {
  readonly context: ReplicationContext
  readonly completeness: Completeness
  readonly ownership: Ownership
  readonly pulls: Pulls
}

/** A leaving process, and the losses that have not been reported yet. */
interface Leaver {
  readonly instance: string
  tokens: number
  entries: number
}

/** A claimed ring token whose entries have not all arrived. */
interface AwaitedToken {
  readonly holders: string[]
  entries: number
  /** Whether a pull was given up, which ends the token's sync without its entries. */
  hasFailed: boolean
}

export class IncompleteHandovers implements PullListener {
  /** The number of incomplete handovers since this node started. */
  count = 0
  readonly #options: IncompleteHandoversOptions
  readonly #context: ReplicationContext
  /** The members of the current series of leaves, which lasts until this node has copied what they left to it. */
  readonly #leavers = new Map<string, Leaver>()
  /** The process of each member that has crashed during the series. */
  readonly #crashed = new Map<string, string>()
  readonly #awaited = new Map<number, AwaitedToken>()
  /** The ring before the series, and this node's mean number of entries per ring token at that time. */
  #formerRing: Ring
  #entriesPerToken = 0
  /** When a member of the series was last leaving, or this node was last copying. */
  #activeAt = 0
  #reports: (Omit<IncompleteHandover, 'agoMs'> & { readonly at: number })[] = []

  constructor(options: IncompleteHandoversOptions) {
    this.#options = options
    this.#context = options.context
    this.#formerRing = options.context.ring
    options.pulls.addListener(this)
  }

  /** The latest incomplete handovers, the oldest first. */
  get latest(): IncompleteHandover[] {
    return this.#reports.map(({ at, ...report }) => ({ ...report, agoMs: Math.round(this.#context.now - at) }))
  }

  /** Handles a new view. Call it before the claims and the sync react to that view. */
  viewChanged(previousRing: Ring, previousView: View): void {
    const { view, store, self } = this.#context
    for (const { name } of previousRing.members) {
      const [before, member] = [previousView.get(name), view.get(name)]
      if (before === undefined || (member?.status !== 'dead' && member?.instance === before.instance)) continue
      this.#extendSeries(previousRing)
      this.#crashed.set(name, before.instance)
    }
    for (const { name, status, instance } of view.values()) {
      if (name === self || this.#leavers.get(name)?.instance === instance) continue
      const hasJustLeft = status === 'left' && previousRing.members.some((member) => member.name === name)
      if (status !== 'leaving' && !hasJustLeft) continue
      this.#extendSeries(previousRing)
      this.#leavers.set(name, { instance, tokens: 0, entries: 0 })
    }
    for (const [token, { holders, entries, hasFailed }] of this.#awaited) {
      const missing = hasFailed || this.#options.completeness.isSyncing(token) ? entries - store.count(token) : 0
      if (missing <= 0 || this.#countIfLost(token, holders, missing)) this.#awaited.delete(token)
    }
  }

  /** Records what the peers reported of newly claimed ring tokens. The arguments are those of `TokenSync.claimed`. */
  claimed(tokens: TokenSet, digests: ReadonlyMap<string, readonly TokenDigest[]>, holder?: string): void {
    if (!this.#isInSeries) return
    for (const [peer, ofPeer] of digests) {
      for (const { token, entries } of ofPeer) {
        const awaited = this.#awaited.get(token) ?? { holders: [], entries, hasFailed: false }
        awaited.holders.push(peer)
        awaited.entries = Math.max(awaited.entries, entries)
        this.#awaited.set(token, awaited)
      }
    }
    if (holder !== undefined) return
    for (const token of tokens) {
      const isUnknown = !this.#awaited.has(token) && this.#options.completeness.stateOf(token) === 'partial'
      if (isUnknown && this.#context.store.count(token) === 0) this.#countIfLost(token, [], this.#entriesPerToken)
    }
  }

  pulled({ source }: Pull, token: number): void {
    const awaited = this.#awaited.get(token)
    if (awaited?.holders.includes(source)) awaited.hasFailed = false
  }

  lost({ purpose }: Pull, token: number): void {
    const awaited = this.#awaited.get(token)
    if (awaited !== undefined && purpose === 'sync') awaited.hasFailed = true
  }

  /** Reports the losses once this node has claimed all its ring tokens, so that each member is reported once. */
  tick(): void {
    const { ownership, pulls, completeness } = this.#options
    if (!this.#isInSeries || ownership.coordinated.without(ownership.holding).size > 0) return
    for (const [node, leaver] of this.#leavers) if (leaver.tokens > 0) this.#report(node, leaver)
    const { now, view } = this.#context
    const names = [...this.#leavers.keys()]
    const haveEnded = names.every((name) => this.#hasEnded(name))
    if (!haveEnded || pulls.isCopying || completeness.syncingTokens > 0) this.#activeAt = now
    const hasOneReturned = names.some((name) => !isGone(view.get(name)?.status ?? 'left'))
    // Until this node has its new replicas, the next leave can take their last copies.
    if (!haveEnded || (!hasOneReturned && now - this.#activeAt < seriesGapMs)) return
    this.#leavers.clear()
    this.#crashed.clear()
    this.#awaited.clear()
  }

  get #isInSeries(): boolean {
    return this.#leavers.size + this.#crashed.size > 0
  }

  #extendSeries(previousRing: Ring): void {
    const { store, self, now } = this.#context
    this.#activeAt = now
    if (this.#isInSeries) return
    this.#formerRing = previousRing
    this.#entriesPerToken = store.entries / (tokensOf(previousRing, self).owned.size || Number.POSITIVE_INFINITY)
  }

  /** Counts a ring token's missing entries as lost, and returns true, if all its holders and former owners ended. */
  #countIfLost(token: number, holders: readonly string[], entries: number): boolean {
    const sources = [...holders, ...this.#formerRing.owners(token)]
    if (!this.#options.ownership.isMine(token) || !sources.every((name) => this.#hasEnded(name))) return false
    const leaver = sources.map((name) => this.#leavers.get(name)).find((each) => each !== undefined)
    if (leaver === undefined) return false
    leaver.tokens++
    leaver.entries += entries
    return true
  }

  #hasEnded(name: string): boolean {
    const member = this.#context.view.get(name)
    if (member === undefined || isGone(member.status)) return true
    return member.instance !== (this.#leavers.get(name)?.instance ?? this.#crashed.get(name) ?? member.instance)
  }

  #report(node: string, leaver: Leaver): void {
    const loss = { tokens: leaver.tokens, entries: Math.round(leaver.entries) }
    leaver.tokens = 0
    leaver.entries = 0
    this.count++
    this.#reports = [...this.#reports, { node, ...loss, at: this.#context.now }].slice(-listedHandoversMax)
    this.#context.log(
      'error',
      `incomplete handover: ${node} stopped with the last copies of about ${loss.entries} entries; give a stopping node more time (its grace period, and RINGHOLD_LEAVE_TIMEOUT_MS if it is set)`,
      { member: node, ...loss },
    )
  }
}
