/** A fleet in virtual time whose memory is full, under a skewed read-through load. */
import type { Member, Status } from '@ringhold/sdk/internal/membership'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { dataParts } from '#node/replication/data-parts.js'
import { Handover, type HandoverEnd } from '#node/replication/rebalance/handover.js'
import type { ReplicationStatus } from '#node/replication/status.js'
import { streamOf } from '../../../sim/replication/streams.ts'
import { type Answer, SmallNet, type SmallNode } from '../small-net.ts'

const value = 'x'.repeat(1_000)
const stepMs = 10

export interface FullFleetOptions {
  /** The number of keys, whose popularity follows Zipf's law. */
  readonly keys: number
  readonly readsPerSecond: number
}

export class FullFleet {
  readonly net = new SmallNet([], { parts: dataParts })
  readsPerSecond: number
  /** For each read so far, whether it was a hit. */
  readonly reads: boolean[] = []
  readonly #keys: number
  readonly #random = streamOf(1, 'keys')
  readonly #statuses: Record<string, Status> = {}
  #inFlight: { readonly key: string; readonly call: { answer: Answer | undefined } }[] = []

  /** Starts the nodes `n1`, `n2`, … with this many MiB each. */
  constructor(sizes: readonly number[], { keys, readsPerSecond }: FullFleetOptions) {
    this.#keys = keys
    this.readsPerSecond = readsPerSecond
    for (const [at, mebibytes] of sizes.entries()) this.#statuses[this.#add(`n${at + 1}`, mebibytes).name] = 'alive'
    this.net.setView(this.#statuses)
    this.net.run(600)
  }

  /** Runs the load, and returns its hit ratio in percent. */
  run(ms: number): number {
    const from = this.reads.length
    for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += stepMs) this.#step()
    return this.hitPercent(from, this.reads.length)
  }

  hitPercent(from: number, to: number): number {
    return (100 * this.reads.slice(from, to).filter(Boolean).length) / (to - from)
  }

  /** Returns the sum of a statistic over all nodes. */
  sum(of: (status: ReplicationStatus) => number): number {
    return [...this.net.nodes.values()].reduce((sum, { engine }) => sum + of(engine.status), 0)
  }

  /** The number of entries that have no replica, counted in the stores. */
  get singleCopies(): number {
    return this.sum(({ entries }) => entries.coordinated - entries.replicas)
  }

  /** Restarts a node with another size under load, and waits until it is ready. Returns how its handover ended. */
  resize(name: string, mebibytes: number): HandoverEnd {
    const { incarnation } = this.net.node(name)
    const end = this.leave(name)
    this.run(500)
    this.join(name, mebibytes, incarnation + 1)
    return end
  }

  leave(name: string): HandoverEnd {
    const node = this.net.node(name)
    this.#setStatus(name, 'leaving')
    const view = new Map(Object.entries(this.#statuses).map(([name, status]) => [name, { name, status } as Member]))
    const handover = new Handover(name, { leaveTimeoutMs: 10_000, extendsLeave: true }, this.net.now)
    for (; ; this.run(200)) {
      const end = handover.poll(view, node.engine, this.net.now)
      if (end === undefined) continue
      node.isDown = true
      this.net.nodes.delete(name)
      this.#setStatus(name, 'left')
      return end
    }
  }

  join(name: string, mebibytes: number, incarnation = 1): void {
    const node = this.#add(name, mebibytes)
    node.incarnation = incarnation
    this.#setStatus(name, 'joining')
    node.fill()
    while (!node.isFilled) this.run(100)
    this.#setStatus(name, 'alive')
    while (!node.engine.hasFirstCopies) this.run(100)
  }

  #add(name: string, mebibytes: number): SmallNode {
    return this.net.add(name, { bytesMax: mebibytes * 2 ** 20, segmentBytes: 16_384 })
  }

  #setStatus(name: string, status: Status): void {
    this.#statuses[name] = status
    this.net.setView(this.#statuses)
  }

  #step(): void {
    for (let count = 0; count < (this.readsPerSecond * stepMs) / 1_000; count++) {
      const key = `key-${Math.floor(this.#keys ** this.#random())}`
      this.#inFlight.push({ key, call: this.#coordinatorOf(key).get(key) })
    }
    this.#inFlight = this.#inFlight.filter(({ key, call: { answer } }) => {
      if (answer === undefined) return true
      const isHit = !(answer instanceof RingholdError) && answer.outcome.type === 'hit'
      this.reads.push(isHit)
      if (!isHit) this.#coordinatorOf(key).set(key, value)
      return false
    })
    this.net.run(stepMs)
    this.net.sent.length = 0
    for (const { store } of this.net.nodes.values()) store.cleanUp()
  }

  #coordinatorOf(key: string): SmallNode {
    const [node] = this.net.nodes.values()
    const { ring } = (node as SmallNode).engine
    return this.net.node(ring.coordinator(ring.token(key)) as string)
  }
}
