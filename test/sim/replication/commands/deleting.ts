/**
 * The deletion workload, which runs in simulations with very small memory limits. Clients write keys once and later
 * delete some of them, directly or by a tag. Nothing rewrites these keys, so a stale copy stays visible to the end of
 * the run, long after the tombstone or tag invalidation was dropped.
 *
 *  - A key whose deletion was acknowledged is not read while no link is broken, nor after the fleet has healed.
 *  - A key that was not deleted is still there at the end, unless links were broken or too many processes crashed.
 *    A loss that broken links excuse counts as a 'lost undeleted key'.
 */
import { type ByteCommand, encodeTag, packTags } from '@ringhold/sdk/internal/protocol'
import { tagHash } from '#node/store/tag-log.js'
import { cacheName as cache, contentType, keysOf, type SimKey } from '../keys.ts'
import { breaksLinks } from '../plan.ts'
import type { Ending, SimClient } from '../sim-client.ts'
import type { SimNode } from '../sim-node.ts'
import { oneOf, type Random, streamOf } from '../streams.ts'
import type { World } from '../world.ts'

/**
 * This workload's keys are on the same ring tokens as the main workload's keys. Both therefore share the per-token
 * version floors, which stand in for dropped tombstones.
 */
const firstKey = 200
const keyCount = 400
/** The mean interval between two operations of this workload. */
const gapMs = 25

/**
 * An acknowledged write or delete. `copies` is the number of copies reported in the acknowledgement. `lossesBefore` is
 * the number of nodes that had already been lost with their data when the operation started.
 */
export interface Acknowledged {
  readonly copies: number
  readonly lossesBefore: number
}

interface Written extends Acknowledged {
  readonly key: SimKey
  readonly version: number
  isDoomed: boolean
  isMissed?: boolean
  deleted: (Acknowledged & { readonly how: string }) | undefined
}

export class Deleting {
  readonly #world: World
  readonly #random: Random
  readonly #written: Written[] = []
  /** The leaving nodes that have seen fewer members than the replication factor, so that no node took their copies. */
  readonly #withoutSuccessor = new Set<SimNode>()
  #nextKey = 0
  /** The number of node processes that ended without handing their data over to other nodes. */
  losses = 0
  #wasAlwaysStrict = true
  #isOn = false

  constructor(world: World) {
    this.#world = world
    this.#random = streamOf(world.plan.seed, 'deleting')
  }

  start(): void {
    const { schedule, plan } = this.#world
    if (plan.limits === undefined || plan.heavyDeletes !== undefined) return
    this.#isOn = true
    const next = () => {
      if (!this.#isOn) return
      this.#wasAlwaysStrict &&= this.#world.oracle.isStrict
      this.#one(this.#random())
      schedule.after(2 * this.#random() * gapMs, next)
    }
    next()
  }

  stop(): void {
    this.#isOn = false
  }

  viewChanged(node: SimNode): void {
    if (node.isLeaving && node.ring.members.length < this.#world.plan.copies) this.#withoutSuccessor.add(node)
  }

  ended(node: SimNode): void {
    const { membership, engine } = node
    const isHandedOver =
      membership.self.status === 'left' && !this.#withoutSuccessor.has(node) && engine.status.strayTokens === 0
    if (!isHandedOver) this.losses++
  }

  /**
   * Counts a node that rejoined without its data as a crash. A node drops all its data if it was away for more than
   * half of the tombstone grace period.
   */
  rejoinedEmpty(): void {
    this.losses++
  }

  /** Reads every key that was written. */
  check(): void {
    for (const written of this.#written) this.#read(written)
  }

  #one(kind: number): void {
    if (kind < 0.4 || this.#written.length === 0) return void this.#write()
    const written = oneOf(this.#random, this.#written)
    if (kind < 0.6) this.#read(written)
    else if (written.isDoomed) this.#invalidate([`unused-${this.#random()}`], () => {})
    else if (written.key.index % 4 === 1) this.#delete(written)
    else if (written.key.index % 4 === 2) this.#invalidateTagOf(written)
  }

  #write(): void {
    if (this.#nextKey === keyCount) return
    const key = keysOf(firstKey + keyCount)[firstKey + this.#nextKey++] as SimKey
    const tags = key.index % 2 === 0 ? packTags([key.name]) : undefined
    const lossesBefore = this.losses
    this.#call(key, { type: 'set', cache, key: key.bytes, value: key.bytes, contentType, tags }, (ending) => {
      if (ending.type !== 'created' && ending.type !== 'replaced') return
      const { version, copies } = ending
      this.#written.push({ key, version, copies, lossesBefore, isDoomed: false, deleted: undefined })
    })
  }

  #delete(written: Written): void {
    const { key } = written
    const lossesBefore = this.losses
    written.isDoomed = true
    this.#call(key, { type: 'delete', cache, key: key.bytes }, (ending) => {
      if (ending.type !== 'deleted' && ending.type !== 'absent') return
      // During a network partition, a delete can get a lower version than a write on the other side. The write then
      // wins.
      const { version = 0, copies = 1 } = ending
      if (version > written.version) written.deleted = { how: `deleted at ${version}`, copies, lossesBefore }
    })
  }

  #invalidateTagOf(written: Written): void {
    const lossesBefore = this.losses
    written.isDoomed = true
    this.#invalidate([written.key.name], ({ clock, members }) => {
      const copies = Math.min(this.#world.plan.copies, members)
      if (clock >= written.version) written.deleted = { how: `invalidated after ${clock}`, copies, lossesBefore }
    })
  }

  /**
   * Invalidates tags through a random node, and calls `done` on success. `clock` is that node's logical clock before
   * the request. `members` is the number of members in that node's ring after the request.
   */
  #invalidate(tags: readonly string[], done: (at: { clock: number; members: number }) => void): void {
    const { running, network, clients } = this.#world
    if (running.length === 0) return
    const node = oneOf(this.#random, running)
    const clock = node.versions.last
    network.exchange<number>({
      from: clients[0] as SimClient,
      to: node,
      serve: (reply) =>
        node.cut({ cache, tags: tags.map((tag) => tagHash(encodeTag(tag))) }, (isDone) =>
          reply(isDone ? node.ring.members.length : -1),
        ),
      settled: (sent) => {
        if (sent.type === 'reply' && sent.reply >= 0) done({ clock, members: sent.reply })
      },
    })
  }

  #read(written: Written): void {
    const { oracle, plan } = this.#world
    const { key, deleted } = written
    const wasStrict = oracle.isStrict
    this.#call(key, { type: 'get', cache, key: key.bytes }, (ending) => {
      if (!wasStrict || !oracle.isStrict) return
      if (ending.type === 'hit' && deleted !== undefined && ending.version === written.version) {
        if (this.mustSurvive(deleted))
          oracle.breach(`${key.name} at ${ending.version} was read although it was ${deleted.how}`)
      } else if (ending.type === 'miss' && deleted !== undefined) this.#world.count('stayed deleted')
      else if (ending.type === 'miss' && !written.isDoomed && this.mustSurvive(written)) {
        const isSqueezed = plan.faults.some(({ type }) => type === 'squeeze')
        if (!isSqueezed && !written.isMissed) this.#world.count('lost undeleted key')
        written.isMissed = true
        const mayLose = isSqueezed || !this.#wasAlwaysStrict || plan.faults.some(breaksLinks)
        if (!mayLose) oracle.breach(`${key.name} at ${written.version} was never deleted and is missing`)
      }
    })
  }

  /**
   * Returns true if an acknowledged write or delete must have survived. That is the case if its number of copies
   * exceeds the number of nodes lost since it started.
   */
  mustSurvive({ copies, lossesBefore }: Acknowledged): boolean {
    const { running, plan } = this.#world
    // A leaving node drops its entries before it exits, so one without a successor counts as lost already. Nodes that
    // join afterwards do not bring that copy back.
    const leaving = running.filter((node) => this.#withoutSuccessor.has(node)).length
    return this.losses + leaving - lossesBefore < Math.min(copies, plan.copies)
  }

  #call(key: SimKey, command: ByteCommand, end: (ending: Ending) => void): void {
    oneOf(this.#random, this.#world.clients).call(key.name, command, end)
  }
}
