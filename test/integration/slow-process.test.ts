/** The fleet is healthy, but the application's event loop is blocked or its name lookups are slow. */
import dns from 'node:dns'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { Ringhold } from '@ringhold/sdk'
import { Deadlines } from '#sdk/time/deadlines.js'
import { lookupMsMax, NameLookups } from '#sdk/transport/name-lookups.js'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { timed } from '../sim/sdk/open-load.ts'
import { VirtualTime } from '../sim/sdk/virtual-time.ts'
import { sharedFleet } from './in-process-fleet.ts'

const transports = ['stream', 'post'] as const

test('a blocked event loop fails no write, whether it was queued, sent or still connecting', async (t) => {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
  const clients = transports.flatMap((transport) =>
    [0, 1].map(() => new Ringhold({ nodes, transport, failOpen: true })),
  )
  t.teardown(() => Promise.all(clients.map((client) => client.destroy())))
  for (const [at, client] of clients.entries())
    await until(
      async () => (at % 2 ? (await client.set('warm', 1)).stored : (await client.connect()).ring),
      'a connection',
    )
  const write = (round: string) =>
    clients.flatMap((client, at) => Array.from({ length: 10 }, (_, key) => client.increment(`${round}:${at}:${key}`)))
  const sent = write('sent')
  await nextIteration()
  const queued = write('queued')
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_100)
  t.strictSame(new Set((await Promise.all([...sent, ...queued])).map(({ value }) => value)), new Set([1]))
})

test('a slow lookup delays a connection, but not a client with failOpen or its own connect timeout', async (t) => {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl.replace('127.0.0.1', 'localhost'))
  const { lookup } = dns
  const held: (() => void)[] = []
  t.intercept(dns, 'lookup', {
    value: (_: string, options: dns.LookupOptions, done: () => void) =>
      held.push(() => lookup('127.0.0.1', options, done)),
  })
  const options = { nodes, addressMap: () => nodes[0], timeoutMs: patienceMs }
  const lazy = transports.map((transport) => new Ringhold({ ...options, transport }))
  const writes = Promise.all(lazy.map((client) => client.set('slow lookup', 1).finally(() => client.destroy())))
  const connecting = Ringhold.connect(options)
  await using optional = await Ringhold.connect({ ...options, failOpen: true })
  t.equal(optional.status, 'connecting')
  await t.rejects(Ringhold.connect({ ...options, connectTimeoutMs: 100 }), { code: 'RINGHOLD_NO_NODES' })
  // Later lookups are never answered.
  for (const answer of held.splice(0)) answer()
  await using client = await connecting
  await writes
  t.strictSame([await client.get('slow lookup'), await client.publish('slow lookup', 1)], [1, 0])
})

test('the wait for a lookup has a limit', async (t) => {
  const time = new VirtualTime()
  const runtime = time.runtimeOf(Math.random)
  const lookups = new NameLookups({ runtime, deadlines: new Deadlines(runtime), slowMs: 500, onLateAnswer: () => {} })
  t.intercept(dns, 'lookup', { value: () => {} })
  lookups.lookup('localhost', {}, () => {})
  const waited = await time.until(timed(time, () => lookups.whenAnswered(['http://localhost'], 0)))
  t.match(waited, { value: false, tookMs: lookupMsMax })
})
