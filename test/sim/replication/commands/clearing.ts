/**
 * The invalidation workload: clients write tagged values, touch them, invalidate tags and clear the cache while faults
 * occur. A value written before an invalidation started must not be readable after the invalidation is acknowledged.
 * Nor may the value that it had overwritten return. This is checked as long as no link has failed since the fleet
 * last converged.
 */
import type { ByteCommand } from '@ringhold/sdk/internal/protocol'
import { encodeTag, packTags } from '@ringhold/sdk/internal/protocol'
import { tagHash } from '#node/store/tag-log.js'
import type { SimClient } from '../sim-client.ts'
import { oneOf, type Random, streamOf } from '../streams.ts'
import type { World } from '../world.ts'

const cache = 'tagged'
const contentType = 'text/plain'
const names = Array.from({ length: 12 }, (_, at) => `tagged-${at}`)
const tags = ['list', 'shop', 'home']
/** The average number of operations of the main get/set/delete workload per operation of the invalidation workload. */
const operationsPerOne = 3

/** A tagged write. Its `begunAt` and `endedAt` are positions in the order of events, not clock times. */
interface Written {
  readonly name: string
  readonly tags: readonly string[]
  readonly begunAt: number
  endedAt: number
  /** The write may be lost once the run has had this many crashes. */
  lostAtCrashes: number
}

interface Invalidation {
  /** The invalidated tag, or undefined if the whole cache was cleared. */
  readonly tag: string | undefined
  readonly begunAt: number
  endedAt: number
}

export class Clearing {
  readonly #world: World
  readonly #random: Random
  readonly #writes: Written[] = []
  #invalidations: Invalidation[] = []
  #order = 0
  #isOn = false

  constructor(world: World) {
    this.#world = world
    this.#random = streamOf(world.plan.seed, 'clearing')
  }

  /**
   * Starts the workload and forgets earlier invalidations. An invalidation made during a link failure may not have
   * reached every node.
   */
  start(): void {
    const { schedule, plan } = this.#world
    if (!plan.clears) return
    this.#isOn = true
    this.#invalidations = []
    for (const written of this.#writes) written.lostAtCrashes = 0
    const next = () => {
      if (!this.#isOn) return
      this.#one(this.#random())
      schedule.after(2 * this.#random() * operationsPerOne * plan.gapMs, next)
    }
    next()
  }

  stop(): void {
    this.#isOn = false
  }

  /** Reads every key of this workload and checks that no invalidated value is returned. */
  check(): void {
    if (this.#world.plan.clears) for (const name of names) this.#read(name)
  }

  #one(kind: number): void {
    const random = this.#random
    const name = oneOf(random, names)
    const key = Buffer.from(name)
    if (kind < 0.45) this.#read(name)
    else if (kind < 0.75) this.#write(name)
    else if (kind < 0.9) this.#call(name, { type: 'touch', cache, key, ttlMs: 60_000 })
    else this.#invalidate(kind < 0.98 ? oneOf(random, tags) : undefined)
  }

  #write(name: string): void {
    const { crashes } = this.#world.oracle
    const order = { begunAt: ++this.#order, endedAt: Number.POSITIVE_INFINITY }
    const written = { name, tags: tags.filter(() => this.#random() < 0.4), ...order, lostAtCrashes: 0 }
    const value = Buffer.from(String(this.#writes.push(written) - 1))
    const set = {
      type: 'set',
      cache,
      key: Buffer.from(name),
      value,
      contentType,
      tags: packTags(written.tags),
    } as const
    this.#call(name, set, (ending) => {
      if (ending.type !== 'failed') written.endedAt = ++this.#order
      const hasAllCopies = 'copies' in ending && ending.copies === this.#world.plan.copies
      if (hasAllCopies && this.#world.oracle.isStrict) written.lostAtCrashes = crashes + ending.copies
    })
  }

  #read(name: string): void {
    const begunAt = ++this.#order
    this.#call(name, { type: 'get', cache, key: Buffer.from(name) }, (ending) => {
      if (ending.type !== 'hit' || !this.#world.oracle.isStrict) return
      const number = Number(Buffer.from(ending.value))
      const written = this.#writes[number] as Written
      const newer = this.#writes.findIndex(
        (other) =>
          other.name === name &&
          written.endedAt < other.begunAt &&
          other.endedAt < begunAt &&
          this.#world.oracle.crashes < other.lostAtCrashes,
      )
      if (newer >= 0) this.#world.oracle.breach(`write ${number} of ${name} was read after write ${newer}`)
      const cut = this.#invalidations.find(
        ({ tag, begunAt: cutAt, endedAt }) =>
          written.endedAt < cutAt && endedAt < begunAt && (tag === undefined || written.tags.includes(tag)),
      )
      if (cut === undefined) return
      const what = cut.tag === undefined ? 'its cache was cleared' : `its tag ${cut.tag} was invalidated`
      this.#world.oracle.breach(`write ${number} of ${name} was read after ${what}`)
    })
  }

  #invalidate(tag: string | undefined): void {
    const { running, network, clients } = this.#world
    const invalidation = { tag, begunAt: ++this.#order, endedAt: Number.POSITIVE_INFINITY }
    if (running.length === 0) return
    const node = oneOf(this.#random, running)
    const what = tag === undefined ? { cache } : { cache, tags: [tagHash(encodeTag(tag))] }
    this.#invalidations.push(invalidation)
    network.exchange<boolean>({
      from: clients[0] as SimClient,
      to: node,
      serve: (reply) => node.cut(what, reply),
      settled: (sent) => {
        if (sent.type !== 'reply' || !sent.reply) return
        invalidation.endedAt = ++this.#order
        this.#world.count('invalidated')
      },
    })
  }

  #call(name: string, command: ByteCommand, end: Parameters<SimClient['call']>[2] = () => {}): void {
    oneOf(this.#random, this.#world.clients).call(name, command, end)
  }
}
