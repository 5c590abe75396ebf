/** A call's loader starts before that call ends, or never. SIM_COUNT=N runs that many rounds of the random calls. */

import { AsyncLocalStorage } from 'node:async_hooks'
import type { LoadOptions, RingholdError } from '#sdk/index.js'
import { reloadRoundTripsMax, reloadWaitMs } from '#sdk/loading/reload-wait.js'
import { giveUpsMax } from '#sdk/loading/singleflight.js'
import { keyed } from '#support/keyed.ts'
import { type Test, test } from '#tap'
import { seed as firstSeed } from '../../seed.ts'
import { between, oneOf, streamOf } from '../replication/streams.ts'
import type { Application, ApplicationOptions } from './application.ts'
import { type Ended, offer, timed } from './open-load.ts'
import { type SdkWorld, simulate } from './sdk-world.ts'

const stale = { ttlMs: 600_000, staleMs: 600_000 }
const soft = { ttlMs: 600_000, staleIfErrorMs: 600_000, softTimeoutMs: 0 }
let lastKey = 0

/** The clients of a scenario, and its data source. */
class Stage {
  readonly world: SdkWorld
  readonly loads: string[] = []
  readonly errors: RingholdError[] = []

  constructor(world: SdkWorld) {
    this.world = world
  }

  /** Returns a client that has opened its streams. */
  async connect(options: ApplicationOptions = {}): Promise<Application> {
    const client = await this.world.connect(options)
    client.engine.events.on('error', (error) => this.errors.push(error))
    await client.cache.getMany(this.world.seedNames.map((node) => this.newKey(client, node)))
    return client
  }

  newKey({ engine }: Application, owner = 'node-2'): string {
    while (engine.fleet.ownerOf(`key-${++lastKey}`) !== owner);
    return `key-${lastKey}`
  }

  async staleKey(client: Application, owner?: string): Promise<string> {
    const key = this.newKey(client, owner)
    await client.cache.set(key, 'old', stale)
    await client.cache.markStale(key)
    return key
  }

  loader(value: string, ms = 20): () => Promise<string> {
    return () => {
      this.loads.push(value)
      return this.world.time.sleep(ms).then(() => value)
    }
  }

  /** Delays the replies to a client's lease requests, as a slow node would. */
  delayLeases(t: Test, { engine }: Application, ms: number): { ms: number } {
    const delay = { ms }
    const step = engine.calls.step.bind(engine.calls)
    t.capture(engine.calls, 'step', async (...args: Parameters<typeof step>) => {
      if (args[0].type === 'lease' && args[0].condition?.type !== 'lease') await this.world.time.sleep(delay.ms)
      return step(...args)
    })
    return delay
  }
}

/** Checks a call's value and its duration. The clock of each simulated client drifts by up to 1 %. */
function tookAbout(t: Test, { value, tookMs }: Ended<unknown>, expected: unknown, ms: number): void {
  t.strictSame(value, expected)
  t.ok(Math.abs(tookMs / ms - 1) < 0.02, `${tookMs} ms is about ${ms} ms`)
}

function scenario(title: string, run: (t: Test, stage: Stage) => Promise<void>, { latencyMs = 3, seed = 1 } = {}) {
  test(title, async (t) => {
    const plan = { seed, nodes: 3, copies: 2, latencyMs: [latencyMs, latencyMs] } as const
    const { oracle } = await simulate(plan, (world) => world.time.until(run(t, new Stage(world))))
    t.strictSame(oracle.breaches, [])
  })
}

for (const latencyMs of [3, 100])
  scenario(
    `a loop over stale pages reloads each one under its own key, ${latencyMs} ms away`,
    async (t, stage) => {
      const client = await stage.connect()
      const { cache } = client
      let key: string
      const load = async () => key
      const methods: Record<string, (options: LoadOptions) => Promise<unknown>> = {
        getOrSet: (options) => cache.getOrSet(key, load, options),
        getOrSetMany: async (options) => (await cache.getOrSetMany([key], () => ({ [key]: key }), options))[0],
        wrap: (options) => cache.wrap(load, { ...options, key: () => key })(),
      }
      for (const [name, call] of Object.entries(methods))
        for (const options of [stale, soft]) {
          const keys = await Promise.all(stage.world.seedNames.map((node) => stage.staleKey(client, node)))
          for (key of keys) t.equal(await call(options), 'old', name)
          await stage.world.time.sleep(6 * latencyMs)
          t.strictSame(await cache.getMany(keys), keys, name)
        }
      t.strictSame(stage.errors, [])
    },
    { latencyMs },
  )

scenario('200 callers in four clients share one load', async (t, stage) => {
  const { time } = stage.world
  const clients = await Promise.all([1, 2, 3, 4].map(() => stage.connect()))
  const [first, second] = clients as [Application, Application]
  const callAll = (key: string, options: LoadOptions) =>
    clients.flatMap(({ cache }) => Array.from({ length: 50 }, () => cache.getOrSet(key, stage.loader('new'), options)))
  for (const options of [stale, soft]) {
    const key = await stage.staleKey(first)
    tookAbout(t, await timed(time, () => Promise.all(callAll(key, options))), Array(200).fill('old'), 12)
    await time.sleep(1_000)
    t.strictSame([stage.loads.splice(0), await second.cache.get(key)], [['new'], 'new'])
  }
  // The holder of the lease ends without a value, and its first waiter has been aborted by then.
  const [key, abort] = [stage.newKey(first), new AbortController()]
  const holder = await stage.connect()
  void holder.cache.getOrSet(key, () => holder.engine.destroy().then(() => new Promise(() => {}))).catch(() => {})
  await time.sleep(20)
  const aborted = first.cache.getOrSet(key, stage.loader('aborted'), { signal: abort.signal })
  await time.sleep(20)
  const calls = callAll(key, {})
  await time.sleep(20)
  abort.abort()
  await t.rejects(aborted, { name: 'AbortError' })
  t.strictSame([new Set(await Promise.all(calls)), stage.loads], [new Set(['new']), ['new']])
})

scenario('a waiting call takes a load over, with its own loader, options and async context', async (t, stage) => {
  const { time } = stage.world
  const [client, other] = await Promise.all([stage.connect(), stage.connect()])
  const { cache } = client
  const tenant = new AsyncLocalStorage<string>()
  const options = { ttlMs: 600_000, staleIfErrorMs: 600_000 }
  stage.delayLeases(t, client, 100)
  for (const method of ['getOrSet', 'refresh'] as const) {
    const [key, abort] = [await stage.staleKey(client), new AbortController()]
    const call = (name: string, own: LoadOptions) =>
      tenant.run(name, () =>
        cache[method](key, () => stage.loader(`${name} of ${tenant.getStore()}`)(), { ...options, ...own }),
      )
    const { signal } = abort
    const aborted = Promise.allSettled([call('first', { signal, loadTimeoutMs: 1 }), call('second', { signal })])
    const waiting = Promise.all([call('third', { tags: ['third'] }), call('fourth', {})])
    await time.sleep(50)
    abort.abort()
    t.match(await aborted, [{ status: 'rejected' }, { status: 'rejected' }])
    t.strictSame([await waiting, stage.loads.splice(0)], [['third of third', 'third of third'], ['third of third']])
    t.match(await other.cache.getEntry(key), { value: 'third of third', tags: ['third'] })
  }
})

scenario('a refresh never gets the value of a `getOrSet` that has waited for the same load', async (t, stage) => {
  const client = await stage.connect()
  const [key, abort] = [await stage.staleKey(client), new AbortController()]
  stage.delayLeases(t, client, 100)
  const aborted = client.cache.refresh(key, stage.loader('aborted'), { signal: abort.signal })
  await stage.world.time.sleep(10)
  const calls = [client.cache.getOrSet(key, stage.loader('read')), client.cache.refresh(key, stage.loader('refreshed'))]
  await stage.world.time.sleep(10)
  abort.abort()
  await t.rejects(aborted, { name: 'AbortError' })
  t.equal((await Promise.all(calls))[1], 'refreshed')
  t.equal(await client.cache.get(key), 'refreshed')
  t.notOk(stage.loads.includes('aborted'))
})

scenario(
  'while another client reloads, one caller asks for the lease, and one loads if that client dies',
  async (t, stage) => {
    const { time } = stage.world
    const [holder, ...others] = (await Promise.all(Array.from({ length: 7 }, () => stage.connect()))) as [
      Application,
      Application,
    ]
    const key = await stage.staleKey(holder)
    await holder.cache.getOrSet(key, () => new Promise(() => {}), stale)
    await holder.engine.destroy()
    const read = ({ cache }: Application) => cache.getOrSet(key, stage.loader('new'), stale)
    for (const ms of [12, 6, 6]) {
      tookAbout(t, await timed(time, () => read(others[0])), 'old', ms)
      await time.sleep(600)
    }
    await Promise.all(others.map((client) => offer(stage.world, 200, 4, () => read(client))))
    t.strictSame([stage.loads, await others[0].cache.get(key), stage.errors], [['new'], 'new', []])
  },
)

scenario(
  "if another client's reload fails after a call has ended, the next call reloads and backs off",
  async (t, stage) => {
    const { time } = stage.world
    const [holder, client] = await Promise.all([stage.connect(), stage.connect()])
    const key = await stage.staleKey(holder)
    const options = { ...soft, softTimeoutMs: 100, errorBackoffMs: 60_000 }
    const failing = (name: string) => () =>
      stage
        .loader(name, 400)()
        .then(() => Promise.reject(new Error('down')))
    const read = (name: string) => timed(time, () => client.cache.getOrSet(key, failing(name), options))
    await holder.cache.getOrSet(key, failing('holder'), options)
    for (const [name, ms] of [
      ['ended', 106],
      ['next', 106],
      ['backed off', 6],
    ] as const) {
      tookAbout(t, await read(name), 'old', ms)
      await time.sleep(1_000)
    }
    t.strictSame(stage.loads, ['holder', 'next'])
  },
)

scenario('a lease that comes too late goes to one waiting client', async (t, stage) => {
  const { time, network } = stage.world
  const [late, ...others] = (await Promise.all([1, 2, 3, 4].map(() => stage.connect()))) as [Application, Application]
  const key = await stage.staleKey(late)
  time.after(7, () => network.cut('node-2', late.name))
  tookAbout(t, await timed(time, () => late.cache.getOrSet(key, stage.loader('late'), stale)), 'old', 6 + reloadWaitMs)
  network.heal('node-2', late.name)
  const { value, tookMs } = await timed(time, () =>
    Promise.all(others.map(({ cache }) => cache.getOrSet(key, stage.loader('new')))),
  )
  t.strictSame([value, stage.loads], [['new', 'new', 'new'], ['new']])
  t.ok(tookMs < 400, `after ${tookMs} ms`)
})

scenario(
  'a reload waits for its lease no longer than three round trips, its timeout or its signal',
  async (t, stage) => {
    const { time } = stage.world
    const client = await stage.connect()
    stage.delayLeases(t, client, 1_000)
    const read = async (optionsOf: () => LoadOptions) => {
      const key = await stage.staleKey(client)
      return timed(time, () => client.cache.getOrSet(key, stage.loader('new'), optionsOf()))
    }
    const abortedAfter = (ms: number) => {
      const abort = new AbortController()
      time.after(ms, () => abort.abort())
      return abort.signal
    }
    tookAbout(t, await read(() => stale), 'old', 40 + reloadRoundTripsMax * 40)
    tookAbout(t, await read(() => ({ ...soft, softTimeoutMs: 200 })), 'old', 40 + 200)
    tookAbout(t, await read(() => ({ ...stale, timeoutMs: 60 })), 'old', 40 + 60)
    tookAbout(t, await read(() => ({ ...stale, signal: abortedAfter(45) })), 'old', 40 + 5)
    await time.sleep(2_000)
    t.strictSame(stage.loads, [])
  },
  { latencyMs: 20 },
)

scenario('a client emits an error when it has given up three reloads of a key in a row', async (t, stage) => {
  const client = await stage.connect()
  const key = await stage.staleKey(client)
  const delay = stage.delayLeases(t, client, 0)
  const codesAfter = async (...delays: number[]) => {
    for (delay.ms of delays) {
      await client.cache.getOrSet(key, () => Promise.reject(new Error('down')), stale)
      await stage.world.time.sleep(200)
    }
    return stage.errors.splice(0).map(({ code }) => code)
  }
  const almost = new Array<number>(giveUpsMax - 1).fill(100)
  t.strictSame(await codesAfter(...almost, 0, ...almost), ['RINGHOLD_LOAD_FAILED'])
  t.strictSame(await codesAfter(100), ['RINGHOLD_LOAD_NOT_STORED'])
  const other = await stage.connect()
  await other.cache.getOrSet(key, stage.loader('slow', 5_000), stale)
  t.strictSame(await codesAfter(0, 0, 0, 0), [], 'a reload of another client is no reason')
})

scenario(
  'while a coordinator is frozen, one caller at a time waits, and a batch reloads its other keys',
  async (t, stage) => {
    const { time } = stage.world
    const client = await stage.connect()
    const keys = await Promise.all(['node-2', 'node-2', 'node-1'].map((node) => stage.staleKey(client, node)))
    const [key, ...batch] = keys as [string, string, string]
    await time.sleep(1_000)
    stage.world.named('node-2')?.freeze()
    const read = () => timed(time, () => client.cache.getOrSet(key, stage.loader('new'), stale))
    const [longest, ...others] = (await Promise.all([read(), read(), read()])).map(({ tookMs }) => tookMs)
    t.ok(Number(longest) <= Math.max(...others) + 1.02 * reloadWaitMs, `${longest} ms beside ${others}`)
    tookAbout(t, await read(), 'old', 6)
    const load = t.captureFn((missing: string[]) => missing)
    tookAbout(
      t,
      await timed(time, () => client.cache.getOrSetMany(batch, keyed(load), stale)),
      ['old', 'old'],
      6 + reloadWaitMs,
    )
    t.strictSame(load.args()[0]?.[0], batch.slice(1))
    stage.world.named('node-2')?.thaw()
    await time.sleep(3_000)
    t.strictSame([load.calls.length, stage.loads], [1, []])
  },
)

scenario(
  'a batch and a burst reload all of their stale keys, although their leases take many round trips',
  async (t, stage) => {
    const { cache } = await stage.connect()
    const keys = Array.from({ length: 5_000 }, (_, at) => `many-${at}`)
    const contentType = 'application/json; stale-ms=600000'
    let loaded = 0
    const load = (missing: string[]) => missing.map(() => ++loaded)
    const calls = [
      () => cache.getOrSetMany(keys, keyed(load), stale),
      () => Promise.all(keys.map((key) => cache.getOrSet(key, () => load([key])[0], stale))),
    ]
    for (const call of calls) {
      await cache.setMany(
        keys.map((key) => [key, '1']),
        { contentType, ttlMs: 500_000 },
      )
      loaded = 0
      await call()
      t.equal(loaded, keys.length)
      await stage.world.time.sleep(2_000)
    }
  },
  { latencyMs: 20 },
)

scenario(
  'a load that has outlasted its record emits an error, and one that was invalidated does not',
  async (t, stage) => {
    const { time } = stage.world
    const [client, other] = await Promise.all([stage.connect(), stage.connect()])
    const { runtime } = client.engine
    const { now } = runtime
    let frozenMs = 0
    Object.assign(runtime, { now: () => now() + frozenMs })
    for (const key of [stage.newKey(client), await stage.staleKey(client)])
      for (const ms of [0, 40_000]) {
        // A delete ends the record, as its expiry would have done during a freeze.
        const load = () => other.cache.delete(key).then(() => (frozenMs += ms))
        await client.cache.getOrSet(key, load, stale)
        await time.sleep(100)
        t.match(
          stage.errors.splice(0),
          ms === 0 ? [] : [{ code: 'RINGHOLD_LOAD_NOT_STORED', message: /frozen.*staleIfErrorMs/ }],
        )
      }
  },
)

for (let round = 0; round < Number(process.env.SIM_COUNT ?? 3); round++) {
  const seed = firstSeed + round
  const title = `random calls all end, start no loader afterwards, and undo no invalidation (seed ${seed})`
  scenario(title, async (t, stage) => t.strictSame(await randomCalls(stage, seed), []), { seed })
}

/** Runs all loading methods on a few keys, beside invalidations and faults, and returns the violations. */
async function randomCalls(stage: Stage, seed: number): Promise<string[]> {
  const { world } = stage
  const { time, network } = world
  const random = streamOf(seed, 'load starts')
  const clients = await Promise.all([{}, {}, { isEager: true }, { hedgeAfterMs: 0 }].map((each) => stage.connect(each)))
  const rows = Array.from({ length: 5 }, (_, at) => ({ key: `row-${at}`, version: 0, floor: 0 }))
  const rowOf = (key: string) => rows.find((row) => row.key === key) as (typeof rows)[0]
  const caller = new AsyncLocalStorage<object>()
  const violations: string[] = []
  const call = async ({ cache }: Application) => {
    const [{ key }, abort] = [oneOf(random, rows), new AbortController()]
    const state = { hasEnded: false }
    const load = async (keys: string[]) => {
      if (state.hasEnded) violations.push(`a loader of ${keys} has started after its call`)
      if (caller.getStore() !== state) violations.push(`a loader of ${keys} runs in the context of another call`)
      const values = keys.map((each) => ({ key: each, version: rowOf(each).version }))
      await time.sleep(oneOf(random, [0, 10, 10, 100, 700]))
      if (random() < 0.2) throw new Error('down')
      return values
    }
    const loadOne = async () => (await load([key]))[0]
    const options = {
      ...oneOf<LoadOptions>(random, [
        stale,
        soft,
        { ...soft, softTimeoutMs: 30 },
        { ...soft, softTimeoutMs: undefined },
      ]),
      ...oneOf(random, [{}, {}, { loadTimeoutMs: 50 }, { timeoutMs: 30 }]),
      tags: (value: unknown) => [(value as { key: string }).key],
      signal: abort.signal,
    }
    if (random() < 0.4) time.after(between(random, [0, 60]), () => abort.abort())
    const methods: (() => Promise<unknown>)[] = [
      () => cache.getOrSet(key, loadOne, options),
      () => cache.wrap(loadOne, { ...options, key: () => key })(),
      () => cache.getOrSetMany([key, oneOf(random, rows).key, oneOf(random, rows).key], keyed(load), options),
      () => cache.refresh(key, loadOne, options),
    ]
    try {
      await caller.run(state, oneOf(random, methods))
    } catch (error) {
      const { message, retryable } = error as RingholdError
      if (error !== abort.signal.reason && message !== 'down' && !retryable) violations.push(String(error))
    } finally {
      state.hasEnded = true
    }
  }
  const invalidate = async ({ cache }: Application) => {
    const row = oneOf(random, rows)
    const version = ++row.version
    const method = oneOf(random, ['markStale', 'markStale', 'markStale', 'delete', 'invalidateTag'] as const)
    const isDone = await cache[method](row.key).then(
      () => true,
      () => false,
    )
    if (isDone) row.floor = Math.max(row.floor, version)
  }
  const check = async ({ cache }: Application) => {
    const { key, floor } = oneOf(random, rows)
    const value = await cache.get<{ key: string; version: number }>(key, { failOpen: true })
    if (value !== undefined && (value.key !== key || value.version < floor))
      violations.push(`${key} has ${JSON.stringify(value)} after the invalidation ${floor}`)
  }
  const stall = async ({ name }: Application) => {
    const node = oneOf(random, world.seedNames)
    network.cut(node, name)
    await time.sleep(between(random, [5, 150]))
    network.heal(node, name)
  }
  const freeze = async () => {
    const node = world.named(oneOf(random, world.seedNames))
    if (random() < 0.7 || world.running.some(({ condition }) => condition === 'frozen')) return
    node?.freeze()
    await time.sleep(between(random, [20, 150]))
    node?.thaw()
  }
  const steps = [
    ...new Array<typeof call>(12).fill(call),
    invalidate,
    invalidate,
    invalidate,
    check,
    check,
    check,
    stall,
    freeze,
  ]
  world.clientResets = seed % 2 === 1 ? 0.01 : 0
  const run = () => oneOf(random, steps)(oneOf(random, clients))
  await Promise.all(Array.from({ length: 500 }, () => time.sleep(random() * 3_000).then(run)))
  world.clientResets = 0
  await world.waitFor(
    () => clients.find(({ engine }) => engine.calls.wholeCalls.calls + engine.calls.inFlight.calls > 0)?.name,
  )
  await Promise.all(Array.from({ length: 20 }, () => check(clients[0] as Application)))
  return violations
}
