import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { View } from '@ringhold/sdk/internal/membership'
import { pino } from 'pino'
import { BufferPool } from '#node/memory/buffer-pool.js'
import { Replicator, type ReplicatorOptions } from '#node/peers/replicator.js'
import type { ReplicationEngine } from '#node/replication/engine.js'
import { TokenSet } from '#node/replication/token-set.js'
import { upgradeTo } from '#node/session/upgrade.js'
import { defaultLimits } from '#sdk/protocol/index.js'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { envelope, keyringOf, peerListener, requester } from './peer-listener.ts'

/**
 * Creates a replicator with a stub replication engine. Also returns two fake timers: the replicator's latest
 * `setTimeout`, and the shared timer that ticks an idle replicator.
 */
function replicatorOf(t: Test, options: Partial<ReplicatorOptions> = {}) {
  const tick = () => {
    copies.ticks++
    return []
  }
  const copies = { isIdle: false, ticks: 0, tick, skipTick: (): boolean => false, takeEffects: () => [] }
  const timer = { ms: 0, run: () => {}, made: 0 }
  const rest = { ms: 0, beat: () => {} }
  if (options.timer === undefined)
    t.intercept(globalThis, 'setTimeout', {
      value: (run: () => void, ms: number) => Object.assign(timer, { run, ms, made: timer.made + 1 }),
    })
  const replicator = new Replicator({
    self: 'a',
    fleet: 'f',
    limits: defaultLimits,
    engine: copies as unknown as ReplicationEngine,
    pool: new BufferPool(2 ** 20),
    keyring: keyringOf([]),
    logger: pino({ level: 'silent' }),
    timer: {
      every: (ms, play) => {
        if (ms < 1_000) Object.assign(rest, { ms, beat: play })
        return () => {}
      },
    },
    clock: performance,
    settings: { tickIntervalMs: 20, idleTickIntervalMs: 100 },
    view: () => new Map(),
    toMembership: () => {},
    onInvalidated: () => {},
    ...options,
  })
  t.teardown(() => replicator.close())
  return { replicator, copies, timer, rest }
}

test('the engine is ticked often while it is busy, and rarely while it is idle', async (t) => {
  const { replicator, copies, timer, rest } = replicatorOf(t)
  replicator.start()
  t.strictSame([timer.ms, rest.ms], [20, 100])
  timer.run()
  rest.beat()
  t.strictSame([copies.ticks, timer.made], [2, 2], 'both timers tick a busy engine')
  copies.isIdle = true
  timer.run()
  rest.beat()
  t.strictSame(
    [copies.ticks, timer.made],
    [3, 2],
    'an idle engine is ticked only by the shared timer, and no timeout is set',
  )
  copies.skipTick = () => true
  rest.beat()
  t.equal(copies.ticks, 3, 'a tick with nothing to do is skipped')
})

test('the preparation of a leave ends at its timeout if a peer does not reply', async (t) => {
  const { replicator, copies, timer } = replicatorOf(t)
  Object.assign(copies, { isIdle: true, prepareLeave: () => [] })
  const prepared = replicator.prepareLeave(500)
  t.equal(timer.ms, 500)
  timer.run()
  await t.resolves(prepared)
})

test('fast ticks resume as soon as the engine has work, without waiting for the next idle tick', async (t) => {
  const { replicator, copies, timer, rest } = replicatorOf(t)
  copies.isIdle = true
  replicator.start()
  const turn = async () => {
    replicator.performSoon()
    await new Promise((resolve) => setImmediate(resolve))
  }
  await turn()
  t.equal(timer.made, 0, 'no timeout is set while the engine stays idle')
  copies.isIdle = false
  await turn()
  t.strictSame([timer.ms, timer.made], [20, 1])
  await turn()
  t.equal(timer.made, 1, 'further work does not postpone the next tick')
  rest.beat()
  t.equal(timer.made, 1, 'nor does a tick of the shared timer')
})

test('a silent link is replaced as soon as one of its ends has refuted a suspicion', async (t) => {
  for (const refuter of ['a', 'b']) {
    let requests = 0
    const { url } = await peerListener(t, () => void requests++)
    const incarnations: Record<string, number> = { a: 1, b: 1, c: 1 }
    const view = () =>
      new Map(
        Object.entries(incarnations).map(([name, incarnation]) => [name, { incarnation, urls: { peer: url } }]),
      ) as unknown as View
    const results: string[] = []
    let tickLinks = () => {}
    const every = (_ms: number, tick: () => void) => {
      tickLinks = tick
      return () => {}
    }
    const { replicator, copies } = replicatorOf(t, { view, timer: { every } })
    const requestCompleted = (_id: number, { type }: { type: string }) => {
      results.push(type)
      return []
    }
    Object.assign(copies, { isIdle: true, requestCompleted })
    const refute = (name: string) => {
      incarnations[name] = (incarnations[name] ?? 0) + 1
      replicator.viewChanged(view())
    }
    replicator.start()
    const request = { type: 'announce' as const, tokens: new TokenSet() }
    replicator.run(() => [{ type: 'request', id: 1, to: 'b', envelope, request }])
    await until(() => requests === 1, 'the request has arrived')
    tickLinks()
    refute(refuter)
    t.strictSame(results, [], 'the request may just have been sent')
    tickLinks()
    refute('c')
    t.strictSame(results, [], 'another member says nothing about this link')
    refute(refuter)
    t.strictSame(results, ['failed'])
  }
})

test("a connection belongs to its sender's process once the view has that incarnation, and its close is reported", async (t) => {
  let sender = { incarnation: envelope.incarnation - 1, instance: 'earlier' }
  const view = () => new Map([[envelope.from, sender]]) as unknown as View
  const effects: unknown[] = []
  const toMembership = (effect: unknown) => void effects.push(effect)
  const { replicator, copies } = replicatorOf(t, { self: 'b', view, toMembership, timer: { every: () => () => {} } })
  const receive = (requestId: number) => [{ type: 'reply', requestId, envelope, reply: { type: 'noted' } }]
  Object.assign(copies, { isIdle: true, receive })
  const server = createServer()
  upgradeTo(server, [replicator.server.offer], 'b')
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => void server.close())
  const { ask, link } = requester(t, `http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const connectedAfterRequest = async () => {
    await ask({ type: 'announce', tokens: new TokenSet() })
    return ['earlier', 'current'].filter((instance) => replicator.server.isConnected(instance))
  }
  t.strictSame(await connectedAfterRequest(), [])
  sender = { incarnation: envelope.incarnation, instance: 'current' }
  t.strictSame(await connectedAfterRequest(), ['current'])
  link.destroy()
  await until(() => effects.length > 0, 'the close is reported')
  t.strictSame(effects, [{ type: 'connections-closed', instance: 'current' }])
})
