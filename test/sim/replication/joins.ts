/**
 * Tracks the phases through which each node joins the fleet, so that faults can be aimed at them, and checks that:
 *
 *   - A node enters the ring with no entry that its coordinator replaced or deleted long before.
 *   - When a node first reports ready, its keys have their copies, unless another fault has interfered.
 */
import type { ReplicationEffect } from '#node/replication/context.js'
import { followLeaseMs } from '#node/replication/joining/followers.js'
import type { Change } from '#node/store/store.js'
import type { History } from './history.ts'
import type { SimNode } from './sim-node.ts'
import type { Cause } from './watched-store.ts'
import type { World } from './world.ts'

/** A node is 'following' while it is filled, and 'switching' from its entry into the ring until its claims are done. */
export type Phase = 'searching' | 'following' | 'switching' | 'confirming' | 'ready'

/** A coordinator notices a lost write within two seconds. Its follower is told, or else the stream's lease ends. */
const outdatedMsMax = 2_000 + followLeaseMs
/** After this time, a write has reached its replicas even if its client did not wait for them. */
const replicatedAfterMs = 500

interface Join {
  phase: Phase
  enteredAt: number
  /** For each key of which the follower has an outdated entry, the time at which the coordinator changed the key. */
  readonly outdatedSince: Map<History, number>
}

export class Joins {
  readonly #world: World
  /** The running nodes that have not reported ready yet. */
  readonly #joins = new Map<SimNode, Join>()
  readonly #awaited = new Set<{ readonly name: string; readonly phase: Phase; readonly run: () => void }>()
  #lastEndAt = Number.NEGATIVE_INFINITY

  constructor(world: World) {
    this.#world = world
  }

  phaseOf(node: SimNode): Phase {
    return this.#joins.get(node)?.phase ?? 'ready'
  }

  /** Calls `run` when a process of this name next enters the phase. */
  onPhase(name: string, phase: Phase, run: () => void): void {
    this.#awaited.add({ name, phase, run })
  }

  /** Counts an event under the phases that nodes are in, for example as 'crash while following'. */
  countByPhase(event: string): void {
    for (const { phase } of this.#joins.values()) {
      if (phase === 'following' || phase === 'switching') this.#world.count(`${event} while ${phase}`)
    }
  }

  started(node: SimNode): void {
    this.#joins.set(node, { phase: 'searching', enteredAt: 0, outdatedSince: new Map() })
  }

  /** Call this before the oracle forgets the node's copies. */
  ended(node: SimNode): void {
    const { oracle, now } = this.#world
    this.#joins.delete(node)
    this.#lastEndAt = now
    for (const history of oracle.histories) {
      const version = this.#replicatedVersion(history)
      if (version !== undefined && holds(node, history, version) && history.holdersOf(version, now) === 1)
        this.#world.count('lost entry')
    }
  }

  /** Called when a node has stored a version of a key, or has removed the key. */
  changed(node: SimNode, history: History, change: Change | undefined, cause: Cause): void {
    const version = change?.version
    if (change?.type === 'tombstone') this.countByPhase('delete')
    if (cause === 'evicted' && this.phaseOf(node) === 'following') this.#world.count('eviction by a follower')
    for (const [follower, { phase, outdatedSince }] of this.#joins) {
      if (follower === node) outdatedSince.delete(history)
      if (phase !== 'following' || version === undefined || outdatedSince.has(history)) continue
      const held = history.holders.get(follower)
      const isSource = follower.ring.coordinator(history.key.token) === node.name
      if (isSource && held?.type === 'entry' && held.version < version) outdatedSince.set(history, this.#world.now)
    }
  }

  ringChanged(node: SimNode): void {
    if (node.membership.self.status === 'joining') this.countByPhase('ring change')
    const { seedNames } = this.#world
    if (node.ring.members.some(({ name }) => !seedNames.includes(name))) this.#world.count('ring with a new member')
  }

  logged({ text, fields }: ReplicationEffect & { type: 'log' }): void {
    if (text.startsWith('reporting ready although')) this.#world.count('ready without all copies')
    if (!text.startsWith('filled before')) return
    this.#world.count('filled node')
    if (fields.rounds !== 1) this.#world.count('repeated fill')
  }

  /** Advances a node's phase. It is called after each of the node's events. */
  check(node: SimNode): void {
    const join = this.#joins.get(node)
    if (join === undefined || node.isLeaving) return
    const { engine, membership } = node
    if (membership.self.status === 'joining') {
      if (join.phase === 'searching' && engine.hasFollowed) this.#enter(node, join, 'following')
      return
    }
    if (join.phase === 'searching' || join.phase === 'following') {
      join.enteredAt = this.#world.now
      this.#checkEntries(node, join)
      this.#enter(node, join, 'switching')
    }
    if (join.phase === 'switching' && engine.status.tokens.claiming === 0) this.#enter(node, join, 'confirming')
    if (join.phase !== 'confirming' || !engine.hasFirstCopies) return
    this.#checkCopies(node, join)
    this.#enter(node, join, 'ready')
    this.#joins.delete(node)
  }

  #enter({ name }: SimNode, join: Join, phase: Phase): void {
    join.phase = phase
    this.#world.log(`${name} is ${phase}`)
    for (const awaited of this.#awaited) {
      if (awaited.name === name && awaited.phase === phase && this.#awaited.delete(awaited)) awaited.run()
    }
  }

  #checkEntries(node: SimNode, { outdatedSince }: Join): void {
    const { now, oracle, transferMs } = this.#world
    if (oracle.histories.some(({ holders }) => (holders.get(node)?.expiresAt ?? now) < now)) this.countByPhase('expiry')
    for (const [{ key, holders }, since] of outdatedSince) {
      if (now - since <= outdatedMsMax + transferMs || (holders.get(node)?.expiresAt ?? 0) <= now) continue
      oracle.breach(`${node.name} entered the ring with ${key.name}, which changed ${Math.round(now - since)} ms ago`)
    }
  }

  #checkCopies(node: SimNode, { enteredAt }: Join): void {
    const { oracle, running } = this.#world
    if (!oracle.isStrict || node.ringChangedAt > enteredAt || this.#lastEndAt >= enteredAt) return
    for (const history of oracle.histories) {
      const version = this.#replicatedVersion(history)
      const owners = node.ring.owners(history.key.token)
      if (version === undefined || !owners.includes(node.name)) continue
      this.#world.count('key checked at readiness')
      // A replica cannot know of the other replicas.
      const expected = owners[0] === node.name ? running.filter(({ name }) => owners.includes(name)) : [node]
      const lacking = expected.find((owner) => !holds(owner, history, version))
      if (lacking) oracle.breach(`${node.name} is ready, but ${lacking.name} lacks ${history.key.name} at ${version}`)
    }
  }

  /** Returns the version of a key's acknowledged entry, if it is still current and has had time to replicate. */
  #replicatedVersion(history: History): number | undefined {
    const { now } = this.#world
    const version = history.acknowledged?.version ?? 0
    const issued = history.issued.get(version)
    if (issued?.type !== 'entry' || now - issued.at < replicatedAfterMs) return undefined
    if (history.hasCrashed(version)) return undefined
    // Repair skips the entries that are about to expire.
    return history.isGone(version, now + 2_000) || history.isDeletedAbove(version) ? undefined : version
  }
}

function holds(node: SimNode, { holders }: History, version: number): boolean {
  return (holders.get(node)?.version ?? 0) >= version
}
