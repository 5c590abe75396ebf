/**
 * Drops strays: leftover entries of ring tokens that this node no longer owns or coordinates. An entry is dropped only
 * after every current owner has it, or when it has expired (stray-expiry.ts). The exception is a replica that has no
 * memory for the entry.
 *
 * Two nodes with different rings must not both drop an entry, each relying on the other's copy. Two rules prevent that.
 * First, node A drops an entry only if node B considers itself an owner and then lists the entry. Second, a node stops
 * dropping entries when its own ring changes.
 *
 * If B became an owner after starting its own cleanup, the ring change has stopped that cleanup. If B became an owner
 * earlier, B lists only the entries that it still has.
 */
import type { BackgroundWork } from '../background-work.ts'
import type { Completeness } from '../completeness.ts'
import type { ReplicationContext } from '../context.ts'
import type { FloorExchange } from '../floor-exchange.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { PeerStates } from '../peer-states.ts'
import { keyReferenceText } from '../record.ts'
import type { PeerRpc } from '../rpc.ts'
import { TokenSet } from '../token-set.ts'
import type { KeyVersion, PeerReply, PeerRequest, RpcResult, TokenDigest } from '../wire/messages.ts'
import { decodeRecords } from '../wire/records.ts'
import type { HandoverSteps } from './handover.ts'
import type { RecordApplier } from './record-applier.ts'
import { StrayExpiry } from './stray-expiry.ts'

/**
 * The delay before this node tries to drop the entries of ring tokens that it no longer owns. It doubles after each
 * attempt that drops nothing, up to the repair interval. A leaving node never waits longer, because it cannot exit yet.
 */
export const backoffMsMin = 300
/** The numbers of tokens and of entries that are checked against their new owners in one batch. */
const tokensPerStep = 256
const entriesPerStep = 4_096

/** A batch of ring tokens with the same owners, which this node no longer owns but still has data for. */
interface StrayBatch {
  readonly tokens: number[]
  readonly owners: readonly string[]
  entries: number
}

export interface StraysOptions extends Omit<StrayRoundOptions, 'tokens' | 'owners' | 'ended'> {
  readonly rpc: PeerRpc
  readonly peers: PeerStates
  readonly ownership: Ownership
}

export class Strays {
  readonly #context: ReplicationContext
  readonly #options: StraysOptions
  readonly #expiry: StrayExpiry
  /** The number of ring changes when the current cleanup started. Another ring change restarts the cleanup. */
  #ringChanges: number
  #currentRound: StrayRound | undefined
  #backoffMs = 0
  #dueAt = 0
  /** The batches of formerly owned ring tokens that remain to be checked in the current cleanup pass. */
  #batches: StrayBatch[] = []
  #droppedInPass = 0
  #ownershipChanges = 0

  constructor(options: StraysOptions) {
    this.#context = options.context
    this.#options = options
    this.#expiry = new StrayExpiry({ ...options, strayTokens: () => this.#strayTokens() })
    this.#ringChanges = options.context.ringChanges
  }

  get tokens(): number {
    return this.#context.isJoining ? 0 : this.#strayTokens().length
  }

  get entries(): number {
    return this.#strayTokens().reduce((sum, token) => sum + this.#context.store.count(token), 0)
  }

  tick(): void {
    this.#expiry.tick()
    if (this.#context.ringChanges !== this.#ringChanges) this.#restart()
    this.#context.tickBy(this.#dueAt)
    if (this.#currentRound !== undefined || this.#context.now < this.#dueAt || this.#context.isJoining) return
    // Wait while ring tokens are changing hands, because their new owners have not begun to copy them.
    if (this.#ownershipChanges !== this.#options.ownership.changes) {
      this.#ownershipChanges = this.#options.ownership.changes
      this.#dueAt = this.#context.now + backoffMsMin
      return
    }
    this.#batches = this.#plan()
    this.#nextRound()
  }

  #restart(): void {
    this.#ringChanges = this.#context.ringChanges
    this.#currentRound = undefined
    this.#backoffMs = backoffMsMin
    this.#dueAt = this.#context.now + this.#backoffMs
    this.#batches = []
    this.#droppedInPass = 0
  }

  /** Checks the remaining batches of formerly owned ring tokens one after another, and then ends the cleanup pass. */
  #nextRound(): void {
    const batch = this.#batches.pop()
    if (batch === undefined) return void this.#endPass()
    const { owners } = batch
    // Since the cleanup pass started, this node may have dropped the entries of some of these tokens, or become their
    // owner again. Expired entries must not be offered to the owners.
    const tokens = batch.tokens.filter((token) => this.#isStray(token) && !this.#expiry.isExpired(token))
    if (tokens.length === 0) return void this.#nextRound()
    const ended = (dropped: number, refusedBy?: string): void => {
      if (this.#currentRound !== round) return
      this.#currentRound = undefined
      this.#droppedInPass += dropped
      this.#options.handoverSteps.straysDropped(dropped)
      if (refusedBy !== undefined) {
        this.#batches = this.#batches.filter(({ owners }) => !owners.includes(refusedBy))
        this.#backoffMs = backoffMsMin
      }
      this.#nextRound()
    }
    const round = new StrayRound({ ...this.#options, owners, tokens, ended })
    this.#currentRound = round
    round.begin()
  }

  #strayTokens(): number[] {
    const ownership = this.#options.ownership
    const foreign = TokenSet.all()
      .without(ownership.owned)
      .without(ownership.tokensInState('claiming', 'held', 'provisional'))
    const strays = foreign.within(new TokenSet(this.#context.store.occupiedTokens))
    strays.addAll(this.#options.floorExchange.inUseAmong(foreign))
    return strays.toArray()
  }

  /**
   * Returns whether this node no longer owns a ring token, but still has something to hand over: entries, or the
   * version up to which it has dropped tombstones.
   */
  #isStray(token: number): boolean {
    if (this.#options.ownership.isOwner(token) || this.#options.ownership.state(token) !== 'none') return false
    return this.#context.store.count(token) > 0 || this.#options.floorExchange.isInUse(token)
  }

  /**
   * Splits the ring tokens that this node holds but no longer owns into batches with the same owners. Skips tokens that
   * have an unavailable owner.
   */
  #plan(): StrayBatch[] {
    const { ring } = this.#context
    const batches: StrayBatch[] = []
    const factor = this.#options.background.stepFactor
    const { table, ownersPerToken } = ring
    const open = new Map<string, StrayBatch>()
    for (const token of ownersPerToken > 0 ? this.#strayTokens() : []) {
      let key = ''
      for (let rank = 0; rank < ownersPerToken; rank++)
        key += String.fromCharCode(table[token * ownersPerToken + rank] as number)
      let batch = open.get(key)
      if (batch === undefined || batch.tokens.length >= factor * tokensPerStep || batch.entries >= entriesPerStep) {
        batch = { tokens: [], owners: ring.owners(token), entries: 0 }
        batches.push(batch)
        open.set(key, batch)
      }
      batch.tokens.push(token)
      batch.entries += this.#context.store.count(token)
    }
    return batches.filter(({ owners }) => !owners.some((name) => this.#options.peers.isAway(name)))
  }

  #endPass(): void {
    const { ring, self, settings, now } = this.#context
    const isPrompt = this.#droppedInPass > 0 || !ring.members.some(({ name }) => name === self)
    this.#backoffMs = isPrompt ? backoffMsMin : Math.min(settings.compareIntervalMs, this.#backoffMs * 2)
    this.#dueAt = now + this.#backoffMs
    this.#droppedInPass = 0
  }
}

/** The maximum number of leftover local entries that are checked against their new owners' key lists in one batch. */
const candidatesMax = 16_384
/**
 * The maximum number of keys per cleanup batch that this node requests from a replica, to find out whether the replica
 * has evicted them.
 */
const evictedPerRound = 256
/**
 * The byte limit of a page that lists only keys and versions, as a fraction of the limit for a page of full records.
 */
const listShare = 1 / 4

interface Candidate {
  readonly keyVersion: KeyVersion
  readonly token: number
  /**
   * How many of the ring token's owners are known to hold this leftover entry. Owners are checked in order, starting
   * with the coordinator.
   */
  covers: number
}

export interface StrayRoundOptions {
  readonly context: ReplicationContext
  readonly background: BackgroundWork
  readonly completeness: Completeness
  readonly floorExchange: FloorExchange
  readonly applier: RecordApplier
  readonly handoverSteps: HandoverSteps
  readonly tokens: readonly number[]
  readonly owners: readonly string[]
  /** Called when the cleanup of this batch ends, with the number of dropped entries and an owner that is not ready. */
  readonly ended: (dropped: number, refusedBy?: string) => void
}

/**
 * Cleans up one batch of ring tokens that this node no longer owns. All tokens of a batch have the same owners. A local
 * entry is dropped once every owner holds it.
 *
 *      compare digests with each owner ──► all equal: drop the whole token
 *                  └─► otherwise list each owner's keys ──► drop keys that all hold at this version or newer
 *
 * When the digests differ a second time, the coordinator pulls its missing entries and tells this node to evict stale
 * entries. Digests are therefore sent to every owner, even if one owner fails to reply and nothing can be dropped.
 *
 * If a token has a version floor, its owners need not hold this node's tombstones. Instead, the cleanup checks that no
 * owner lists an entry that was deleted here. The owners adopt the floor once this node's last entry is gone.
 */
export class StrayRound {
  readonly #options: StrayRoundOptions
  readonly #context: ReplicationContext
  readonly #digests: TokenDigest[]
  readonly #differing = new TokenSet()
  /**
   * The ring tokens for which a current owner still holds an entry that has been deleted on this node. This node keeps
   * all data of these tokens, so that the delete is not lost.
   */
  readonly #outdated = new TokenSet()
  readonly #candidates = new Map<string, Candidate>()
  /**
   * The value of the ring change counter when the cleanup of this batch started. Replies that arrive after another ring
   * change are discarded.
   */
  readonly #ringChanges: number
  /** Whether one of the tokens' owners failed to reply to the request to compare digests. */
  #isReplyMissing = false
  #refusedBy: string | undefined
  /** For the rank of each replica, the ring tokens of which it will store no further entries. */
  readonly #declined = new Map<number, TokenSet>()

  constructor(options: StrayRoundOptions) {
    this.#options = options
    this.#context = options.context
    this.#ringChanges = options.context.ringChanges
    // Free the invalidated entries now. They count in the tokens' digests but are never listed, so the tokens could not
    // be dropped before the next background sweep. That can be a minute away, and a leaving node would wait for it.
    this.#context.store.freeInvalidated(options.tokens)
    this.#digests = options.tokens.map((token) => this.#options.floorExchange.digest(token, true))
  }

  begin(): void {
    this.#compare(0)
  }

  #request(owner: string, request: PeerRequest, onResult: (result: RpcResult) => void): void {
    this.#options.background.request(owner, () => request, onResult)
  }

  #compare(rank: number): void {
    const owner = this.#options.owners[rank]
    if (owner === undefined) {
      if (this.#isReplyMissing) this.#options.ended(0, this.#refusedBy)
      else this.#dropEqual()
      return
    }
    this.#request(owner, { type: 'compare', digests: this.#digests }, (result) => {
      if (this.#context.ringChanges !== this.#ringChanges) {
        this.#options.ended(0)
        return
      }
      const reply = result.type === 'reply' && result.reply.type === 'compared' ? result.reply : undefined
      if (reply === undefined) this.#isReplyMissing = true
      if (result.type === 'reply' && result.reply.type === 'refused') {
        this.#refusedBy = owner
        if (result.reply.error.facts.retryAfterMs !== undefined) this.#options.handoverSteps.successorIsReceiving()
      }
      // A token still counts as differing if the owner has given up repairing its digest mismatch. The cause may be an
      // entry that the owner could not store.
      for (const theirs of [...(reply?.differing ?? []), ...(reply?.known ?? [])]) {
        this.#differing.add(theirs.token)
        this.#options.floorExchange.follow(theirs)
      }
      if (rank > 0 && reply?.known.length) this.#declined.set(rank, TokenSet.of(reply.known.map(({ token }) => token)))
      this.#compare(rank + 1)
    })
  }

  /**
   * Drops the local entries of the ring tokens whose digests match on all owners and have not changed locally since
   * they were compared.
   */
  #dropEqual(): void {
    const { store } = this.#context
    const equal: number[] = []
    let dropped = 0
    for (const digest of this.#digests) {
      if (this.#differing.has(digest.token) || !this.#options.floorExchange.matches(digest)) continue
      equal.push(digest.token)
      dropped += digest.entries
    }
    if (equal.length > 0) store.drop(equal)
    this.#options.handoverSteps.straysDropped(equal.length)
    if (this.#differing.size === 0) this.#options.ended(dropped)
    else {
      this.#collectCandidates()
      this.#list(0, undefined, dropped)
    }
  }

  /**
   * Collects the local keys of the ring tokens whose digests differ on some owner, to check them against the owners'
   * key lists.
   */
  #collectCandidates(): void {
    const { store, now, settings } = this.#context
    const omitsTombstones = (token: number): boolean => this.#options.floorExchange.isInUse(token)
    const bytesMax = settings.pageBytesMax * listShare
    let cursor: number | undefined
    do {
      const tokens = (token: number): boolean => this.#differing.has(token)
      const page = store.list({ tokens, cursor, changesMax: candidatesMax, bytesMax, omitsTombstones }, now)
      for (const { location, version, isTombstone } of page.keyVersions) {
        const keyVersion = { cache: location.cache, key: location.key, version, isTombstone }
        this.#candidates.set(keyReferenceText(keyVersion), { keyVersion, token: location.token, covers: 0 })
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
    const bytesMax = this.#context.settings.pageBytesMax * listShare
    this.#request(owner, { type: 'list', tokens: this.#differing, cursor, bytesMax }, (result) => {
      const reply = this.#replyOf(result, 'keyVersions')
      if (reply === undefined) return
      for (const keyVersion of reply.keyVersions) {
        const candidate = this.#candidates.get(keyReferenceText(keyVersion))
        if (candidate?.covers === rank && keyVersion.version >= candidate.keyVersion.version) candidate.covers++
        if (candidate === undefined && !keyVersion.isTombstone) this.#checkDeleted(keyVersion)
      }
      if (reply.cursor === undefined) this.#fetchUnlisted(rank, () => this.#list(rank + 1, undefined, dropped))
      else this.#list(rank, reply.cursor, dropped)
    })
  }

  #dropCovered(droppedBefore: number): void {
    const { applier, owners } = this.#options
    const { store, now } = this.#context
    let dropped = droppedBefore
    for (const { keyVersion, covers } of this.#candidates.values()) {
      const location = applier.locationOf(keyVersion)
      if (covers < owners.length || this.#outdated.has(location.token)) continue
      if (!store.discard(location, keyVersion.version, now)) continue
      this.#options.completeness.entriesDropped(location.token)
      dropped++
    }
    const emptied = [...this.#differing].filter(
      (token) =>
        this.#options.floorExchange.isInUse(token) &&
        !this.#outdated.has(token) &&
        store.entriesDigest(token).entries === 0,
    )
    for (const token of emptied) this.#options.completeness.entriesDropped(token)
    const digests = emptied.map((token) => this.#options.floorExchange.digest(token, true))
    this.#handOverFloors(digests, 0, dropped)
  }

  /**
   * Counts a replica as holding the entries that it has no memory for, so that the cleanup stops waiting for it. The
   * replica has either declined their ring token, or says on request that it has evicted them.
   */
  #fetchUnlisted(rank: number, next: () => void): void {
    const declined = this.#declined.get(rank)
    for (const candidate of this.#candidates.values())
      if (candidate.covers === rank && declined?.has(candidate.token) && !candidate.keyVersion.isTombstone)
        candidate.covers++
    const unlisted = [...this.#candidates.values()].filter(({ covers }) => covers === rank).slice(0, evictedPerRound)
    if (rank === 0 || unlisted.length === 0) {
      next()
      return
    }
    const references = unlisted.map(({ keyVersion }) => keyVersion)
    this.#request(this.#options.owners[rank] as string, { type: 'fetch', references }, (result) => {
      const reply = this.#replyOf(result, 'records')
      if (reply === undefined) return
      for (const record of decodeRecords(reply.records) ?? []) {
        const candidate = this.#candidates.get(keyReferenceText(record))
        if (candidate?.covers === rank && record.version >= candidate.keyVersion.version - 1) candidate.covers++
      }
      next()
    })
  }

  /**
   * Checks whether an owner still lists an entry that was deleted on this node. If so, this node keeps the token's data
   * until the coordinator has pulled the delete.
   */
  #checkDeleted(keyVersion: KeyVersion): void {
    const { store, now } = this.#context
    if (!store.floors.isActive) return
    const location = this.#options.applier.locationOf(keyVersion)
    if (!this.#options.floorExchange.isInUse(location.token)) return
    const isOlder = keyVersion.version < (store.version(location, now) ?? 0)
    if (isOlder || this.#options.floorExchange.isBelowFloor(location, keyVersion.version))
      this.#outdated.add(location.token)
  }

  /**
   * Drops the ring tokens that have no live entries left here. First tells every owner the version up to which this
   * node has deleted keys in each token, so that those deletes are not forgotten.
   */
  #handOverFloors(digests: readonly TokenDigest[], rank: number, dropped: number): void {
    const { store } = this.#context
    const owner = this.#options.owners[rank]
    if (owner !== undefined && digests.length > 0) {
      this.#request(owner, { type: 'compare', digests }, (result) => {
        if (this.#replyOf(result, 'compared') !== undefined) this.#handOverFloors(digests, rank + 1, dropped)
      })
      return
    }
    const unchanged = digests.filter((digest) => this.#options.floorExchange.matches(digest)).map(({ token }) => token)
    if (unchanged.length > 0) store.drop(unchanged)
    this.#options.ended(dropped + unchanged.length)
  }

  /**
   * Returns the peer's reply if it has the given type and the ring is unchanged. Otherwise ends the cleanup of this
   * batch and returns undefined.
   */
  #replyOf<T extends PeerReply['type']>(result: RpcResult, type: T): Extract<PeerReply, { type: T }> | undefined {
    const hasType = result.type === 'reply' && result.reply.type === type
    if (hasType && this.#context.ringChanges === this.#ringChanges)
      return result.reply as Extract<PeerReply, { type: T }>
    this.#options.ended(0)
    return undefined
  }
}
