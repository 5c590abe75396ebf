/**
 * Runs clients with `failOpen` through an outage of the whole fleet, and checks what an outage may cost them:
 *
 * - A call that begins while its client knows of the outage takes no time.
 * - A client never serves a row that is older than its own latest delete or invalidation.
 * - Nor do the others, once that client has reached the fleet and their near caches have had their second.
 *
 * Each row of the database is a number that only grows. One client changes it, and then removes it from the cache.
 */
import { staleMsMax } from '#sdk/transport/invalidation-stream.js'
import { between, oneOf, type Random, streamOf } from '../replication/streams.ts'
import type { Application, ApplicationOptions } from './application.ts'
import { type SdkWorld, simulate } from './sdk-world.ts'

/** How soon after an outage a client must have emptied its queue, if the nodes have kept running. */
const catchUpMs = 3_000

interface Row {
  readonly key: string
  readonly owner: Application
  value: number
  /** The lowest value that the owner may serve, and that the other clients may. */
  ownFloor: number
  floor: number
}

/** All clients get the options in `checks`, which come from `checking`. Their reads may then not lag by a second. */
export function runOutages(seed: number, checks?: ApplicationOptions): Promise<SdkWorld> {
  const random = streamOf(seed, 'outages')
  const latencyMs = oneOf(random, [
    [0.1, 0.5],
    [3, 3],
    [1, 20],
  ] as const)
  return simulate({ seed, nodes: 1 + (seed % 3), copies: 2, latencyMs }, (world) =>
    world.time.until(new Shop(world, random, checks).run()),
  )
}

class Shop {
  readonly #world: SdkWorld
  readonly #random: Random
  readonly #rows: Row[] = []
  readonly #checks: ApplicationOptions | undefined
  #isOpen = true

  constructor(world: SdkWorld, random: Random, checks: ApplicationOptions | undefined) {
    this.#checks = checks
    this.#world = world
    this.#random = random
  }

  async run(): Promise<void> {
    const [world, random] = [this.#world, this.#random]
    for (const own of [{ nearCache: {} }, {}, { routing: 'forwarded' }] as const) {
      const options = { ...own, ...this.#checks }
      const owner = await world.connect({ ...options, failOpen: true, timeoutMs: oneOf(random, [500, 2_000, 6_000]) })
      for (let at = 0; at < 5; at++)
        this.#rows.push({ key: `${owner.name}:${at}`, owner, value: 0, ownFloor: 0, floor: 0 })
      for (const event of ['lateDelete', 'lateInvalidation'] as const)
        owner.engine.events.on(event, ({ state }: { state: string }) => {
          world.count(`${event} ${state}`)
          if (state === 'lost') world.oracle.breach(`${owner.name} has given up a ${event}`)
        })
    }
    const readers = [...world.applications, ...world.applications]
    const loops = [
      ...readers.map((client) => this.#repeat(250, () => this.#read(client, oneOf(random, this.#rows)))),
      ...this.#rows.map((row) => this.#repeat(6_000, () => this.#change(row))),
    ]
    await world.time.sleep(1_000)
    await this.#outage()
    this.#isOpen = false
    await Promise.all(loops)
    await world.waitFor(() => this.#laggard())
  }

  async #outage(): Promise<void> {
    const [world, random] = [this.#world, this.#random]
    const type = oneOf(random, ['freeze', 'crash', 'unplug', 'cut-client', 'cut-client'] as const)
    const [ms, client] = [between(random, [500, 9_000]), oneOf(random, [1, 2, 3])]
    // Otherwise the world restarts the last crashed node at once, and the others never.
    world.isChaos = true
    for (let node = 1; node <= world.plan.nodes; node++) world.chaos.inject({ type, at: 0, node, client, ms })
    await world.time.sleep(ms + catchUpMs)
    world.isChaos = false
    const laggard = type === 'cut-client' && this.#laggard()
    if (laggard) world.oracle.breach(`${catchUpMs} ms after the outage, ${laggard}`)
    await world.waitFor(() => this.#laggard())
    await world.time.sleep(2 * staleMsMax)
  }

  #laggard(): string | undefined {
    const client = this.#world.applications.find(
      ({ engine }) => engine.status !== 'ready' || engine.calls.lateDeletes.size > 0,
    )
    return (
      client &&
      `${client.name} is ${client.engine.status} with ${JSON.stringify(client.engine.calls.lateDeletes.counts)}`
    )
  }

  async #repeat(pauseMsMax: number, act: () => Promise<void>): Promise<void> {
    while (this.#isOpen) {
      await act().catch((error) => this.#world.oracle.breach(`a call has rejected: ${error.stack}`))
      await this.#world.time.sleep(between(this.#random, [1, pauseMsMax]))
    }
  }

  async #change(row: Row): Promise<void> {
    const { key, owner } = row
    const { cache, engine } = owner
    const value = ++row.value
    const remove = oneOf<() => Promise<unknown>>(this.#random, [
      () => cache.delete(key),
      () => cache.deleteMany([key, 'unused']),
      () => cache.invalidateTag(key, { failOpen: true }),
      () => cache.invalidateTag([key, 'unused'], { failOpen: true }),
    ])
    await this.#timed(owner, remove)
    row.ownFloor = value
    void (async () => {
      while (engine.calls.lateDeletes.size > 0) await this.#world.time.sleep(50)
      if (this.#checks === undefined) await this.#world.time.sleep(staleMsMax)
      row.floor = Math.max(row.floor, value)
    })()
    if (this.#random() < 0.3) await this.#timed(owner, () => cache.set(key, value, { tags: [key] }))
  }

  async #read(client: Application, row: Row): Promise<void> {
    const { cache } = client
    const { key } = row
    const floor = client === row.owner ? row.ownFloor : row.floor
    const loadSlowly = async () => {
      const { value } = row
      await this.#world.time.sleep(between(this.#random, [1, 300]))
      return value
    }
    const read = oneOf<() => Promise<unknown>>(this.#random, [
      () => this.#timed(client, () => cache.get(key)),
      () => this.#timed(client, async () => (await cache.getMany([key, 'unused']))[0]),
      () => cache.getOrSet(key, loadSlowly, { tags: [key], ttlMs: 3_000, staleMs: 60_000 }),
      async () => (await cache.getOrSetMany([key], () => ({ [key]: row.value }), { tags: () => [key] }))[0],
    ])
    const value = await read()
    if (typeof value === 'number' && value < floor)
      this.#world.oracle.breach(`a removed value was served: ${client.name} read ${value} at ${key}, not ${floor}`)
  }

  async #timed<T>({ name, engine }: Application, call: () => Promise<T>): Promise<T> {
    const world = this.#world
    const [isKnown, beganMs] = [engine.availability.isOutage, world.now]
    const result = await call()
    if (isKnown) world.count('call in a known outage')
    if (isKnown && world.now > beganMs) world.oracle.breach(`${name} waited ${world.now - beganMs} ms in an outage`)
    return result
  }
}
