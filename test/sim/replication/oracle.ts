/**
 * The oracle observes stores, coordinators and clients, and reports a violation ("breach") if one of these invariants
 * does not hold:
 *
 *   - A hit returns a value that was written to that key, and no key has two values with the same version.
 *   - The version of a key in a store never decreases, and entries expire on time.
 *   - A write acknowledged with N copies was held by N processes, and its token had no other coordinator at that time.
 *   - An acknowledged write stays on some node until it is overwritten, expires or is evicted, or until as many of its
 *     holders have crashed as it had copies, with no repair in between. A stray that has expired is not a copy.
 *   - A version floor, which stands in for dropped tombstones, removes an acknowledged entry only after a link failure
 *     or a crash. Those losses are counted.
 *   - A write does not start after its deadline, unless nodes with skewed clocks forwarded it over faulty links.
 *   - A write that its client sent only once does not overwrite a write acknowledged after its first execution.
 *   - While no link has failed, a write executes once, however often it is retried. A plain set or delete may run again
 *     if no node remembers it, and any write may if one of its owners never received it.
 *   - While no link has failed, each key is linearizable: an operation sees at least the version that any previously
 *     completed operation saw or wrote. Versions order the writes, so this is checked as the run proceeds.
 *   - While no link has failed, a hedged read sees every write that was acknowledged with all copies before it began.
 *     This also holds while nodes are paused, and a paused coordinator serves no read once its replica has taken over.
 *
 * One network fault alone does not count as a failed link (one-fault.ts).
 */
import { ackOf, type ByteCommand, conditionOf, type Outcome } from '@ringhold/sdk/internal/protocol'
import { decodeResult, Program } from '#node/operations/wire/program.js'
import { operationOf } from '#node/replication/wire/forwarded.js'
import type { Change } from '#node/store/store.js'
import { History, type IssuedVersion } from './history.ts'
import { readValue, type SimKey } from './keys.ts'
import type { Acknowledgement } from './overlaps.ts'
import type { SimNode } from './sim-node.ts'
import { type Cause, nameOf } from './watched-store.ts'

/** How much earlier or later than scheduled a value may expire, to allow for clock drift and message delay. */
const expiryToleranceMs = 1_000

/**
 * How long after its deadline a write may start, to allow for clock drift. Forwarded writes get a larger tolerance,
 * because their deadlines depend on the nodes' wall clocks, which differ.
 */
const lateToleranceMs = 50
const forwardedLateToleranceMs = 500

/** A write issued by the workload: its key and value size, its deadline, and the version of its latest execution. */
interface Written {
  /** The time at which the client began the write. */
  readonly sentAt: number
  readonly key: number
  readonly ttlMs: number | undefined
  readonly length: number
  readonly until: number
  version: number | undefined
  isForwarded: boolean
  isConditional: boolean
  /** The owners of the key at the latest execution, apart from the one that has executed the write. */
  replicas: readonly string[]
  /** How many times the client's request for this write has arrived at a node. */
  arrivals: number
}

/** A client's request and the time at which it started. */
export interface ClientRequest {
  readonly key: SimKey
  readonly command: ByteCommand
  readonly operation: number
  readonly at: number
  /**
   * `shown` is the highest version of the key that any client had seen when this request started. `hidings` counts how
   * often the oracle had reset `shown` by then, for example after data loss.
   */
  readonly shown: number
  readonly hidings: number
  /** The highest version of the key that had been acknowledged with all copies when this request started. */
  readonly complete: number
}

export interface OracleOptions {
  readonly now: () => number
  /** The replication factor: the number of owners per token. */
  readonly copies: number
  readonly note: (text: string) => void
  readonly count: (event: string) => void
  /**
   * Returns the highest version floor that any running node has for a ring token. A version floor replaces dropped
   * tombstones. If a node lacks an entry whose version is below the floor, the node treats that entry as deleted.
   */
  readonly highestFloor: (token: number) => number
  /**
   * Returns the highest version up to which any running node has dropped tombstones of a ring token. Unlike
   * `highestFloor`, this includes nodes that are still receiving the token's entries. Such nodes do not yet treat older
   * missing entries as deleted.
   */
  readonly highestDropped: (token: number) => number
  /** Returns another node that also coordinates the token, if there is one. */
  readonly coordinatorBeside: (node: SimNode, token: number) => SimNode | undefined
  /** If set, a hedged read must also see the writes that were acknowledged with fewer copies this long before it. */
  readonly hedgedLagMs: number | undefined
  /** Returns whether a node is on the machine that the plan's only fault cuts off. */
  readonly isIsolated: (node: SimNode) => boolean
  /** Returns whether a node that is up considers this one dead, or has taken over the token during its pause. */
  readonly isReplaced: (node: SimNode, token: number) => boolean
  /** Called when a node acknowledges a write to which it has assigned the version. */
  readonly onAcknowledged: (write: Acknowledgement) => void
}

function isAckAll(command: ByteCommand): boolean {
  return command.type !== 'get' && ackOf(command) === 'all'
}

/** Returns true if a write that was executed at `version` may legitimately be executed once more. */
function mayRunAgain(history: History, { isConditional, replicas }: Written, version: number): boolean {
  if (history.isWriteRemembered(version)) return false
  const holders = [...(history.issued.get(version)?.heldBy ?? [])].map(({ name }) => name)
  return !isConditional || replicas.some((name) => !holders.includes(name))
}

export class Oracle {
  readonly breaches: string[] = []
  readonly histories: readonly History[]
  /**
   * True if no network link has failed since the fleet last converged. Linearizability and exactly-once execution are
   * checked only while this is true.
   */
  isStrict = true
  /** Like `isStrict`, but a paused node does not count as a failed link. */
  areLinksIntact = true
  /** The time at which the fleet last converged after link failures. */
  healedAt = Number.NEGATIVE_INFINITY
  /** How many node processes have ended without leaving the fleet gracefully. */
  crashes = 0
  /** The times at which the last running node process ended. */
  readonly outages: number[] = []
  readonly #byName = new Map<string, History>()
  /** All writes issued by the workload, indexed by operation number. */
  readonly #writes: Written[] = []
  /** The simulation time at which each version was issued. */
  readonly #stampedAt = new Map<number, number>()
  readonly #now: () => number
  readonly #copies: number
  readonly #isIsolated: (node: SimNode) => boolean
  readonly #hedgedLagMs: number | undefined
  /** The writes with too few copies that hedged reads need not see yet, oldest first. */
  readonly #incomplete: { readonly history: History; readonly version: number; readonly dueAt: number }[] = []
  readonly #highestFloor: (token: number) => number
  readonly #highestDropped: (token: number) => number
  readonly #note: (text: string) => void
  readonly #count: (event: string) => void
  readonly #coordinatorBeside: (node: SimNode, token: number) => SimNode | undefined
  readonly #isReplaced: (node: SimNode, token: number) => boolean
  readonly #onAcknowledged: (write: Acknowledgement) => void

  constructor(keys: readonly SimKey[], options: OracleOptions) {
    const { now, copies, note, coordinatorBeside, isReplaced, onAcknowledged, highestFloor, highestDropped } = options
    this.#isIsolated = options.isIsolated
    this.#count = options.count
    this.#hedgedLagMs = options.hedgedLagMs
    this.#highestDropped = highestDropped
    this.#highestFloor = highestFloor
    this.#copies = copies
    this.#coordinatorBeside = coordinatorBeside
    this.#isReplaced = isReplaced
    this.#onAcknowledged = onAcknowledged
    this.histories = keys.map((key) => new History(key))
    for (const history of this.histories) this.#byName.set(history.key.name, history)
    this.#now = now
    this.#note = note
  }

  breach(text: string): void {
    if (this.breaches.length < 20) this.breaches.push(`${Math.round(this.#now())} ms: ${text}`)
    this.#note(`BREACH ${text}`)
  }

  history(name: string): History {
    return this.#byName.get(name) as History
  }

  /** Registers a write and returns its operation number. */
  newOperation(key: SimKey, length: number, ttlMs: number | undefined, until: number): number {
    const write = { key: key.index, ttlMs, length, sentAt: this.#now(), until }
    return (
      this.#writes.push({
        ...write,
        version: undefined,
        isForwarded: false,
        isConditional: false,
        replicas: [],
        arrivals: 0,
      }) - 1
    )
  }

  /** Called when a node receives a command from a client. */
  arrived(command: ByteCommand): void {
    const write = this.#writtenBy(command)
    if (write === undefined) return
    write.arrivals++
    write.isConditional = conditionOf(command) !== undefined
  }

  /** Called when the retry of a command has succeeded, whose attempt at the time `since` may have been executed. */
  retried(command: ByteCommand, since: number, outcome: Outcome): void {
    const isPlain = (command.type === 'set' || command.type === 'delete') && command.condition === undefined
    if (!this.isStrict || isPlain || !('copies' in outcome) || outcome.version === undefined) return
    const executedAt = this.#stampedAt.get(outcome.version) ?? 0
    if (this.outages.some((at) => since < at && at < executedAt))
      this.breach(`a retried ${command.type} of ${Buffer.from(command.key)} ran although all nodes had ended meanwhile`)
  }

  /**
   * Called when a node forwards a command to a peer. The two nodes estimate the transit time from their wall clocks.
   */
  forwarded(command: ByteCommand): void {
    const write = this.#writtenBy(command)
    if (write !== undefined) write.isForwarded = true
  }

  #writtenBy(command: ByteCommand): Written | undefined {
    if (command.type !== 'set') return undefined
    const program = operationOf(command)
    const request = program && new Program(program).next()
    const value = request?.is(0, 'set') ? request.view(2) : command.value
    return this.#writes[readValue(value)?.operation ?? -1]
  }

  /** Called when a coordinator has applied a write. A write that waits for no replica may have overtaken it. */
  applied(node: SimNode, key: Uint8Array, change: Change): void {
    const history = this.#byName.get(nameOf(key))
    if (history !== undefined && change.type === 'entry' && (history.everHeld.get(node) ?? 0) > change.version)
      history.overtaken.set(change.version, readValue(change.value)?.operation)
  }

  /** Returns the version under which a value has taken effect, or 0 if it has not. Redis replies have no versions. */
  versionOf(key: Uint8Array, value: Uint8Array): number {
    const operation = readValue(value)?.operation
    const history = this.#byName.get(nameOf(key))
    const stored = [...(history?.issued ?? [])].filter(([, each]) => each.operation === operation)
    const overtaken = [...(history?.overtaken ?? [])].filter(([, each]) => each === operation)
    return Math.max(0, ...[...stored, ...overtaken].map(([version]) => version))
  }

  /** Called when a node issues a version, which marks the start of a write's execution. */
  versionIssued(version: number): void {
    this.#stampedAt.set(version, this.#now())
  }

  #begun(node: SimNode, history: History, operation: number, version: number): void {
    const write = this.#writes[operation]
    if (write === undefined) return
    const lateMs = (this.#stampedAt.get(version) ?? 0) - write.until
    const toleranceMs = write.isForwarded ? forwardedLateToleranceMs : lateToleranceMs
    if ((this.isStrict || !write.isForwarded) && lateMs > toleranceMs) {
      this.breach(`${history.key.name} at ${version} started ${Math.round(lateMs)} ms after its deadline`)
    }
    // A run that never left a machine without network has had no effect, as the checks of the results confirm.
    const first = history.issued.get(write.version ?? 0)
    const isUnseen = first?.isAcknowledged === false && [...first.heldBy].every(this.#isIsolated)
    const before = isUnseen ? undefined : write.version
    if (this.isStrict && before !== undefined && before !== version && !mayRunAgain(history, write, before)) {
      this.breach(`${history.key.name} was written at ${before} and ${version} by one command`)
    }
    if (before !== undefined && write.arrivals === 1) {
      for (const [between, { isAcknowledged }] of history.issued) {
        if (!isAcknowledged || between <= before || between >= version) continue
        this.breach(
          `${history.key.name} was written at ${before}, and again by the same command at ${version}, overwriting ${between}`,
        )
      }
    }
    write.version = version
    const owners = node.ring.owners(history.key.token)
    write.replicas = node.hasIssued(version) ? owners.filter((name) => name !== node.name) : owners.slice(1)
  }

  /**
   * Called when a node sends a peer a tombstone that no delete wrote, to make the peer remove a key that the sender
   * does not hold.
   */
  sentSyntheticTombstone(name: string, version: number): void {
    this.#byName.get(name)?.syntheticTombstones.add(version)
  }

  // Checks on changes to the nodes' stores.

  changed(node: SimNode, name: string, change: Change | undefined, cause: Cause) {
    const history = this.history(name)
    this.#note(`${node.name} ${name} ${change === undefined ? cause : `${change.type} ${change.version}`}`)
    if (change === undefined) return this.#left(node, history, cause)
    const now = this.#now()
    const before = history.holders.get(node)
    if (before !== undefined && before.version > change.version && before.expiresAt > now + 1) {
      const kind = before.type === 'tombstone' ? 'the delete' : 'version'
      this.breach(`${node.name} replaced ${kind} ${before.version} of ${name} by ${change.version}`)
    }
    const isSynthetic = change.type === 'tombstone' && history.syntheticTombstones.has(change.version)
    if (isSynthetic && history.issued.get(change.version)?.type !== 'tombstone') {
      return this.#replacedBySyntheticTombstone(node, history, change.version)
    }
    const issued = this.#issue(node, history, change)
    const deadline = change.type === 'entry' ? change.expiresAt : change.keptUntil
    const expiresAt = deadline === undefined ? Number.POSITIVE_INFINITY : now + node.trueMs(deadline - node.localNow)
    // A TTL counts from when the coordinator starts the write, which may be long before the first node stores it.
    const waitedMs = issued.at === now ? now - (this.#writes[issued.operation ?? -1]?.sentAt ?? now) : 0
    const errorMs = Math.max(expiresAt - issued.expiresAt, issued.expiresAt - waitedMs - expiresAt)
    if (change.type === 'entry' && errorMs > expiryToleranceMs + node.transferMs) {
      this.breach(`${node.name} lets ${name} expire at ${expiresAt} instead of ${issued.expiresAt}`)
    }
    // The write may have waited for replicas while its coordinator was paused, so its remaining TTL can be shorter than
    // requested.
    if (issued.at === now) issued.expiresAt = Math.min(issued.expiresAt, expiresAt)
    history.holders.set(node, { version: change.version, type: change.type, expiresAt })
    history.everHeld.set(node, Math.max(history.everHeld.get(node) ?? 0, change.version))
    const { acknowledged: promise } = history
    if (promise === undefined || promise.crashes === 0) return
    if (history.copiesOf(promise.version, now) >= promise.copies) promise.crashes = 0
  }

  /**
   * Checks a tombstone that a node generated for a key that the node does not hold. Normally such a tombstone may
   * remove only an entry that was deleted, overwritten or evicted. After a partition or crash, it may also remove an
   * entry that is older than the tombstones dropped to save memory.
   */
  #replacedBySyntheticTombstone(node: SimNode, history: History, version: number): void {
    const { acknowledged: promise, key } = history
    const goneAt = this.#now() + expiryToleranceMs
    const hides =
      promise !== undefined && promise.version < version && history.issued.get(promise.version)?.type === 'entry'
    if (hides && !history.isGone(promise.version, goneAt) && !history.isDeletedAbove(promise.version)) {
      if (this.#mayFloorHide(history, promise.version)) this.#count('entry removed by a floor')
      else
        this.breach(`${node.name} deleted ${key.name} at ${promise.version} because of a version floor of ${version}`)
    }
    history.holders.delete(node)
    history.everHeld.set(node, Math.max(history.everHeld.get(node) ?? 0, version))
    history.excusedUpTo = Math.max(history.excusedUpTo, version - 1)
  }

  #mayFloorHide(history: History, version: number): boolean {
    return (
      (this.#wasPartitioned(history, version) || this.crashes > 0) && version < this.#highestFloor(history.key.token)
    )
  }

  /** Returns whether a link has failed since a version was written. */
  #wasPartitioned({ issued }: History, version: number): boolean {
    return !this.isStrict || (issued.get(version)?.at ?? Number.POSITIVE_INFINITY) < this.healedAt
  }

  #issue(node: SimNode, history: History, change: Change): IssuedVersion {
    const { name } = history.key
    const written = change.type === 'entry' ? readValue(change.value) : undefined
    const known = history.issued.get(change.version)
    if (change.type === 'entry' && written?.key !== history.key.index) {
      this.breach(`${node.name} stored a value that was never written to ${name}`)
    }
    // A restarted node may issue a version again if none of the nodes that held that version is still in the fleet.
    const isSame = known?.type === change.type && known.operation === written?.operation
    const isForgotten = known !== undefined && ![...known.heldBy].some(({ isParticipating }) => isParticipating)
    if (known !== undefined && !isSame && !isForgotten) {
      this.breach(`${node.name} disagrees with other nodes on the content of ${name} at ${change.version}`)
    }
    if (known !== undefined && (isSame || !isForgotten)) {
      known.heldBy.add(node)
      return known
    }
    if (written !== undefined) this.#begun(node, history, written.operation, change.version)
    const now = this.#now()
    const ttlMs = written && this.#writes[written.operation]?.ttlMs
    const issued = {
      type: change.type,
      operation: written?.operation,
      length: change.type === 'entry' ? change.value.length : 0,
      at: now,
      expiresAt: change.type === 'tombstone' || ttlMs === undefined ? Number.POSITIVE_INFINITY : now + ttlMs,
      heldBy: new Set([node]),
      isAcknowledged: false,
    }
    history.issued.set(change.version, issued)
    return issued
  }

  /** Called when a node's store no longer holds a key. Checks that the removal is legitimate. */
  #left(node: SimNode, history: History, cause: Cause) {
    const held = history.holders.get(node)
    if (held === undefined) return
    history.holders.delete(node)
    const now = this.#now()
    if (node.isLeaving && cause === 'dropped') this.#lowerExpectedCopies(node, history)
    if (held.expiresAt <= now + 1) return
    const { name, token } = history.key
    if (cause === 'dropped' && node.mayExpireStrays(token)) {
      // An expired stray does not wait for the replicas. It may be the only copy only if its coordinator could not ask
      // for it.
      const { acknowledged: promise } = history
      if (promise) promise.copies = Math.min(promise.copies, Math.max(1, history.holdersOf(promise.version, now)))
      if (history.holdersOf(held.version, now) === 0 && this.#wasPartitioned(history, held.version))
        return this.#excuse(history, held.version)
    }
    const isFloored = held.type === 'tombstone' && this.#isUnderFloor(node, history, cause, held.version)
    if (isFloored || ((cause === 'told' || cause === 'dropped') && this.#mayFloorHide(history, held.version))) {
      history.excusedUpTo = Math.max(history.excusedUpTo, held.version)
      return
    }
    if (held.type === 'tombstone' && (cause === 'floored' || cause === 'evicted')) {
      this.breach(`${node.name} dropped the tombstone of ${name} at ${held.version} too early`)
    }
    if (cause === 'evicted') {
      history.wasEvicted = true
      history.excusedUpTo = Math.max(history.excusedUpTo, held.version)
    }
    if (cause === 'evicted' || cause === 'told') history.evictedUpTo = Math.max(history.evictedUpTo, held.version)
    // An eviction on one side of a network partition may also remove a value that the other side wrote.
    if (cause === 'told' && history.wasEvicted) history.excusedUpTo = Math.max(history.excusedUpTo, held.version)
    if (node.isDroppingAll) return this.#lost(node, history, held.version)
    if (cause === 'evicted' || held.version <= history.excusedUpTo || history.holdersOf(held.version, now) > 0) return
    // A former replica may drop the tombstone of a delete that is still in flight, provided that no node has an entry
    // of the key. The key is then absent whether or not the coordinator goes on to apply the delete.
    const isDeleteInFlight = held.type === 'tombstone' && history.issued.get(held.version)?.isAcknowledged === false
    if (isDeleteInFlight && cause === 'dropped' && history.holders.size === 0) return
    // A node drops its copy once other nodes report that they hold the version. Those nodes may have crashed while
    // their reports were in flight, which excuses the loss.
    if (history.hasCrashed(held.version)) return this.#excuse(history, held.version)
    // A new node may drop a write that its coordinator has not applied: it is still in flight, or the coordinator has
    // crashed with the last copy of the key.
    const isLostToCrashes = history.acknowledged !== undefined && history.hasCrashed(history.acknowledged.version)
    const isUnacknowledged = history.issued.get(held.version)?.isAcknowledged === false
    if (isUnacknowledged && node.membership.self.status === 'joining') return
    if (isUnacknowledged && isLostToCrashes && cause === 'dropped') return this.#excuse(history, held.version)
    if (!history.isGone(held.version, now + expiryToleranceMs)) {
      this.breach(`${node.name} removed the last copy of ${name} at ${held.version} (${cause})`)
    }
  }

  /**
   * Returns true if the tombstone may be dropped early because a version floor covers it. A version floor is the
   * version below which missing entries count as deleted. Normally the node's own floor must cover the tombstone. If
   * the node no longer owns the key, the floor of the key's owners counts instead.
   */
  #isUnderFloor({ store }: SimNode, { key }: History, cause: Cause, version: number): boolean {
    if (cause === 'dropped') return this.#highestDropped(key.token) >= version
    return store.floors.dropped(key.token) >= version
  }

  #excuse(history: History, version: number): void {
    history.excusedUpTo = Math.max(history.excusedUpTo, version)
    if (history.shown <= version) history.resetShown()
  }

  /**
   * Lowers the expected number of copies when a node leaves. The node can hand its entries only to the members of its
   * own ring, which during a partition are those on its side.
   */
  #lowerExpectedCopies({ ring }: SimNode, { acknowledged: promise }: History): void {
    if (promise) promise.copies = Math.min(promise.copies, Math.max(1, ring.members.length))
  }

  /** Called when a node announces that it has left, and again when its process ends. All its copies count as lost. */
  ended(node: SimNode): void {
    if (!node.isLeaving) this.crashes++
    for (const history of this.histories) {
      if (node.isLeaving) this.#lowerExpectedCopies(node, history)
      const held = history.holders.get(node)
      history.holders.delete(node)
      if (held !== undefined) this.#lost(node, history, held.version)
      // Reset the highest version that clients have seen if that version is gone and no remaining node has ever held
      // it. A node with a slow clock may then issue a lower version.
      if (history.isGone(history.shown, this.#now()) && !history.isRemembered(history.shown)) history.resetShown()
    }
  }

  #lost(node: SimNode, history: History, version: number): void {
    const { acknowledged: promise, key, shown } = history
    const now = this.#now()
    history.crashedUpTo = Math.max(history.crashedUpTo, version)
    if (
      promise !== undefined &&
      version >= promise.version &&
      !history.isGone(promise.version, now + expiryToleranceMs)
    ) {
      promise.crashes++
      if (history.copiesOf(promise.version, now) === 0) {
        const { copies, crashes } = promise
        const what = `${key.name} at ${promise.version}, acknowledged with ${copies} copies`
        if (crashes < copies) this.breach(`${what}, was lost with ${node.name} after only ${crashes} crash(es)`)
        history.excusedUpTo = Math.max(history.excusedUpTo, version)
      }
    }
    // A version that a client has read but that was never acknowledged may be lost in a single crash.
    if (shown > 0 && history.copiesOf(shown, now) === 0) {
      history.excusedUpTo = Math.max(history.excusedUpTo, shown)
      history.resetShown()
    }
  }

  // Checks on the results that nodes report.

  /**
   * Called when a key's coordinator has finished executing a command. `isDelayed` says that the outcome may have waited
   * for other writes of its batch, so the node's present state says nothing about it.
   */
  executed(node: SimNode, command: ByteCommand, result: Outcome, isDelayed = false): void {
    // The reply of an operation has a version if it has written, but does not report the number of copies.
    const hasOperationWritten = operationOf(command) !== undefined && result.type === 'hit' && result.version > 0
    const outcome: Outcome = hasOperationWritten ? { type: 'replaced', version: result.version, copies: 1 } : result
    const isDeclinedHedge = command.type === 'get' && outcome.type === 'held'
    if (node.isZombie && !isDeclinedHedge && !isDelayed)
      this.breach(`${node.name} executed a command after a pause, before any peer had replied`)
    const history = this.#byName.get(Buffer.from(command.key).toString('latin1'))
    const { type } = outcome
    // Skip the keys of the counter and tag workloads, which run their own checks.
    if (history === undefined) return
    if (type === 'hit' && operationOf(command) !== undefined) this.#checkIsStored(node, history, outcome.value)
    if ((type === 'hit' || type === 'miss') && !isDelayed) this.#checkNotTakenOver(node, history)
    if (type !== 'created' && type !== 'replaced' && type !== 'deleted' && type !== 'absent') return
    const { version, copies } = outcome
    if (version === undefined || copies === undefined) return
    const ever = history.everHolding(version)
    const { name, token } = history.key
    // Check only writes that this node executed itself. The node may merely have forwarded the write for a peer that
    // could not reach the coordinator.
    const isJudged = this.isStrict && isAckAll(command) && node.hasIssued(version) && !isDelayed
    const other = isJudged ? this.#coordinatorBeside(node, token) : undefined
    if (other !== undefined) {
      this.breach(`${node.name} acknowledged ${name} at ${version} after ${other.name} had become its coordinator`)
    }
    if (node.hasIssued(version))
      this.#onAcknowledged({ node, token, beganAt: this.#stampedAt.get(version) ?? 0, copies })
    if (copies > ever)
      this.breach(`${node.name} acknowledged ${copies} copies of ${name} at ${version}, but only ${ever} existed`)
    // Cap the count at the replication factor, because one of the copies may be on a former owner that will drop it.
    this.#acknowledged(history, version, Math.min(copies, ever, this.#copies))
  }

  /** Checks that the result of an operation that has written nothing does not show a value that is only in flight. */
  #checkIsStored(node: SimNode, { key }: History, result: Uint8Array): void {
    const [value] = decodeResult(result)
    if (value instanceof Uint8Array && this.versionOf(key.bytes, value) === 0)
      this.breach(`${node.name} answered an operation with a value of ${key.name} that no node has stored`)
  }

  /** Checks that a coordinator does not serve a read while a replica has taken the key's token over. */
  #checkNotTakenOver(node: SimNode, { key }: History): void {
    const other = this.#coordinatorBeside(node, key.token)
    const isTakenOver = other?.engine.ownershipOf(key.token) === 'provisional' && other.pauses === 0
    if (this.areLinksIntact && isTakenOver && node.engine.ownershipOf(key.token) === 'held')
      this.breach(`${node.name} served a read of ${key.name} after ${other.name} had taken over`)
  }

  #acknowledged(history: History, version: number, copies: number): void {
    const issued = history.issued.get(version)
    if (issued) issued.isAcknowledged = true
    if (version <= (history.acknowledged?.version ?? 0)) return
    const crashes = Math.max(0, copies - history.copiesOf(version, this.#now()))
    history.acknowledged = { version, copies, crashes }
    if (crashes >= copies) history.excusedUpTo = Math.max(history.excusedUpTo, version)
  }

  // Checks on the results that clients observe.

  ask(key: SimKey, command: ByteCommand, operation: number): ClientRequest {
    while ((this.#incomplete[0]?.dueAt ?? Number.POSITIVE_INFINITY) <= this.#now())
      for (const { history, version } of this.#incomplete.splice(0, 1))
        history.complete = Math.max(history.complete, version)
    const { shown, hidings, complete } = this.history(key.name)
    return { key, command, operation, at: this.#now(), shown, hidings, complete }
  }

  /** Called when a client's operation has completed with an outcome. */
  answered(asked: ClientRequest, outcome: Outcome) {
    const history = this.history(asked.key.name)
    // An operation must normally see the highest version that clients had seen when it started. Waive that rule if all
    // copies of that version were lost while the operation ran.
    const shown = asked.hidings === history.hidings ? asked.shown : 0
    if ('copies' in outcome && (outcome.copies ?? 0) >= this.#copies)
      history.complete = Math.max(history.complete, outcome.version ?? 0)
    else if ('copies' in outcome && this.#hedgedLagMs !== undefined)
      this.#incomplete.push({ history, version: outcome.version ?? 0, dueAt: this.#now() + this.#hedgedLagMs })
    switch (outcome.type) {
      case 'hit':
        this.#sawValue(history, outcome)
        return this.#saw(history, { ...asked, shown }, outcome.version)
      case 'created':
      case 'replaced':
        this.#wrote(history, { ...asked, shown }, outcome.version)
        return this.#saw(history, { ...asked, shown: shown + 1 }, outcome.version)
      case 'condition-failed':
        if (outcome.version !== undefined) return this.#saw(history, { ...asked, shown }, outcome.version)
        return this.#sawNothing(history, { ...asked, shown })
      case 'miss':
        return this.#sawNothing(history, { ...asked, shown })
      case 'deleted':
      case 'absent':
        if (outcome.version === undefined) return this.#sawNothing(history, { ...asked, shown })
        this.#wrote(history, { ...asked, shown }, outcome.version)
        return this.#saw(history, { ...asked, shown: shown + 1 }, outcome.version)
      case 'accepted':
        return
    }
  }

  /** Called when a replica has answered a client's read from its own copy. */
  answeredByReplica({ key, complete, hidings }: ClientRequest, outcome: Outcome): void {
    const history = this.history(key.name)
    if (outcome.type === 'hit') this.#sawValue(history, outcome)
    if (!this.areLinksIntact || complete === 0 || hidings !== history.hidings) return
    if (outcome.type === 'hit') {
      if (outcome.version < complete)
        this.breach(`a hedged read of ${key.name} returned ${outcome.version} after ${complete} had all its copies`)
      return
    }
    // The new owners cannot have the entry if one owner has crashed, and the other was replaced while it was paused.
    const holders = [...history.holders.keys()]
    if (holders.length > 0 && holders.every((node) => this.#isReplaced(node, key.token))) return
    const isDeleted = history.issued.get(complete)?.type === 'tombstone' || history.isDeletedAbove(complete)
    if (!isDeleted && !history.isGone(complete, this.#now() + expiryToleranceMs))
      this.breach(`a hedged read missed ${key.name} after ${complete} had all its copies`)
  }

  #sawValue(history: History, { value, version }: Outcome & { type: 'hit' }): void {
    const { name, index } = history.key
    const written = readValue(value)
    const issued = history.issued.get(version)
    const operation = issued?.type === 'entry' ? issued.operation : history.overtaken.get(version)
    if (written?.key !== index || operation !== written.operation) {
      this.breach(`a read of ${name} at ${version} returned a value that differs from the written one`)
    }
  }

  #saw(history: History, { shown, at }: ClientRequest, version: number): void {
    const issued = history.issued.get(version)
    const { name } = history.key
    if (issued !== undefined && issued.expiresAt + expiryToleranceMs + this.transferMs < at) {
      this.breach(`${name} at ${version} was read ${Math.round(at - issued.expiresAt)} ms after it expired`)
    }
    if (this.isStrict && version < shown)
      this.breach(`${name} was read at ${version} after it had been read at ${shown}`)
    // If no node holds this version any more, it was lost while the reply was in flight, and that loss has already been
    // checked.
    if (history.copiesOf(version, this.#now()) > 0) history.shown = Math.max(history.shown, version)
  }

  #sawNothing(history: History, { shown, key }: ClientRequest): void {
    if (!this.isStrict || shown === 0 || history.issued.get(shown)?.type === 'tombstone') return
    // A miss is legitimate if there is a later delete, even one whose reply has not reached a client yet.
    if (history.isGone(shown, this.#now() + expiryToleranceMs) || history.isDeletedAbove(shown)) return
    this.breach(`${key.name} is missing after it had been read at ${shown}`)
  }

  /**
   * Checks that a conditional write did not overwrite an acknowledged version that is newer than the version in its
   * condition. Versions that were already evicted, expired or lost are exempt.
   */
  #wrote(history: History, { command }: ClientRequest, version: number): void {
    const condition = conditionOf(command)
    if (!this.isStrict || condition?.type !== 'version') return
    const [expected = 0] = condition.versions
    const goneAt = this.#now() + expiryToleranceMs
    for (const [between, { isAcknowledged }] of history.issued) {
      if (!isAcknowledged || between <= expected || between >= version || history.isGone(between, goneAt)) continue
      this.breach(`${history.key.name}: write ${version}, conditional on ${expected}, overwrote ${between}`)
    }
  }

  /** An upper bound on how long a replicated record can be in flight. */
  transferMs = 0
}
