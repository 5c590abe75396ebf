/**
 * The simulator's main workload: random clients run operations on random keys. The load is open-loop, so new operations
 * start without waiting for earlier ones.
 */
import type { ByteCommand, Condition } from '@ringhold/sdk/internal/protocol'
import { bytesMaxMin } from '#node/store/byte-store.js'
import { bytesOf, cacheName, contentType, type SimKey } from './keys.ts'
import { callTimeoutMs, type Ending, type SimClient } from './sim-client.ts'
import { between, oneOf, type Random, streamOf } from './streams.ts'
import type { World } from './world.ts'

const smallBytes = 24
const largeBytes: readonly [number, number] = [300_000, 1_000_000]

export class Traffic {
  /** The number of finished operations per result type. */
  readonly endings = new Map<string, number>()
  isSqueezing = false
  inFlight = 0
  readonly #world: World
  readonly #random: Random
  readonly #keys: readonly SimKey[]
  /** The last version read or written for each key, used to build conditional writes. */
  readonly #seen = new Map<string, number>()
  #isOn = false

  constructor(world: World, keys: readonly SimKey[]) {
    this.#world = world
    this.#keys = keys
    this.#random = streamOf(world.plan.seed, 'traffic')
  }

  start(): void {
    if (this.#isOn) return
    this.#isOn = true
    const next = () => {
      if (!this.#isOn) return
      this.#one()
      this.#world.schedule.after(-Math.log(1 - this.#random()) * this.#world.plan.gapMs, next)
    }
    next()
  }

  stop(): void {
    this.#isOn = false
  }

  /** Reads each key once. */
  readAll(): void {
    for (const key of this.#keys) {
      this.#do(key, { type: 'get', cache: cacheName, key: key.bytes }, -1)
    }
  }

  #one() {
    // Half of the traffic goes to a few hot keys, so that operations on the same key overlap.
    const random = this.#random
    if (this.isSqueezing) this.#write(oneOf(random, this.#keys), undefined)
    const hot = Math.min(6, this.#keys.length)
    const key = random() < 0.5 ? oneOf(random, this.#keys.slice(0, hot)) : oneOf(random, this.#keys)
    const kind = random()
    const { cache, bytes } = { cache: cacheName, bytes: key.bytes }
    if (kind < 0.5) return this.#do(key, { type: 'get', cache, key: bytes }, -1)
    const condition = random() < 0.2 ? this.#condition(key) : undefined
    if (kind < 0.87) return this.#write(key, condition)
    this.#do(key, { type: 'delete', cache, key: bytes, ...(condition && { condition }), ...this.#ack() }, -1)
  }

  #write(key: SimKey, condition: Condition | undefined): void {
    const { plan, oracle } = this.#world
    const random = this.#random
    const scale = (plan.limits?.bytesMax ?? bytesMaxMin) / bytesMaxMin
    const length = Math.floor(this.isSqueezing ? between(random, largeBytes) * scale : (plan.valueBytes ?? smallBytes))
    const ttlMs = random() < plan.expiring ? Math.ceil(between(random, [200, 20_000])) : undefined
    const operation = oracle.newOperation(key, length, ttlMs, this.#world.now + callTimeoutMs)
    const value = bytesOf(key, operation, length)
    const set = { type: 'set' as const, cache: cacheName, key: key.bytes, value, contentType, ttlMs }
    this.#do(key, { ...set, ...(condition && { condition }), ...this.#ack() }, operation)
  }

  #ack(): { readonly ack?: 'one' | 'none' } {
    const kind = this.#random()
    // A takeover may lose a write that has not waited for its replicas ("Acknowledgement levels" in the guarantees).
    if (kind < 0.9 || this.#world.networkFault !== undefined) return {}
    return { ack: kind < 0.95 ? 'one' : 'none' }
  }

  #condition(key: SimKey): Condition {
    const seen = this.#seen.get(key.name)
    if (seen !== undefined && this.#random() < 0.7) return { type: 'version', versions: [seen] }
    return { type: this.#random() < 0.5 ? 'absent' : 'present' }
  }

  #do(key: SimKey, command: ByteCommand, operation: number): void {
    const world = this.#world
    const asked = world.oracle.ask(key, command, operation)
    this.inFlight++
    const end = (ending: Ending, isHedged = false) => {
      this.inFlight--
      this.endings.set(ending.type, (this.endings.get(ending.type) ?? 0) + 1)
      world.trace(`end ${ending.type}`, operation)
      if (ending.type === 'failed') return
      if (isHedged) world.count('hedged read')
      if (isHedged) world.oracle.answeredByReplica(asked, ending)
      else world.oracle.answered(asked, ending)
      if ('version' in ending && ending.version !== undefined) this.#seen.set(key.name, ending.version)
    }
    oneOf(this.#random, world.clients as SimClient[]).call(key.name, command, end, this.#isOn)
  }
}
