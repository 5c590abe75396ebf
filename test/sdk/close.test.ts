import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { Ringhold, type RingholdError, type RingholdOptions } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import type { Test } from '#tap'
import { settlesBeforeTimers } from './event-order.ts'
import { fakeFleet, testEachTransport } from './fake-fleet.ts'
import { silent } from './fake-node.ts'

function codeOf(promise: Promise<unknown>): Promise<unknown> {
  return promise.then(
    () => 'resolved',
    (error: RingholdError) => error.code,
  )
}

testEachTransport(
  'close waits for calls in flight, rejects new calls, and closes all connections',
  async (t, transport) => {
    const fleet = await fakeFleet(t, 1)
    const node = fleet.node('node-1')
    const cache = await Ringhold.connect({ transport, nodes: fleet.urls })
    const events: string[] = []
    cache.on('close', () => events.push('close'))
    let answer: (() => void) | undefined
    node.onCommand = (exchange) => {
      answer = () => exchange.answer({ type: 'created', version: 1, copies: 1 })
      return true
    }
    const call = cache.set('a', 1)
    await until(() => answer !== undefined, 'the request')
    const closing = cache.close()
    t.equal(cache.status, 'closing')
    for (const refused of [cache.get('a'), cache.getMany(['a']), cache.connect()]) {
      t.equal(await codeOf(refused), 'RINGHOLD_CLOSED')
    }
    answer?.()
    t.match(await call, { stored: true })
    await closing
    t.equal(cache.status, 'closed')
    await until(() => node.connections === 0, 'all connections to close')
    await cache.close()
    await cache.destroy()
    t.equal(await codeOf(cache.cache('other').get('a')), 'RINGHOLD_CLOSED')
    t.strictSame(events, ['close'])
  },
)

testEachTransport('close waits at most timeoutMs, and then rejects the remaining calls', async (t, transport) => {
  const fleet = await fakeFleet(t, 1)
  const cache = await Ringhold.connect({ transport, nodes: fleet.urls, timeoutMs: 60_000 })
  fleet.node('node-1').onCommand = silent
  const call = codeOf(cache.set('a', 1))
  await t.rejects(cache.close({ timeoutMs: Number.NaN }), { code: 'RINGHOLD_BAD_OPTION' })
  t.ok(await settlesBeforeTimers(cache.close({ timeoutMs: 100 }), 400))
  t.equal(await call, 'RINGHOLD_CLOSED')
})

testEachTransport(
  'destroy rejects calls in flight, calls that are waiting to retry, and a pending connect',
  async (t, transport) => {
    const fleet = await fakeFleet(t, 2)
    const cache = await Ringhold.connect({ transport, nodes: fleet.urls, timeoutMs: 60_000 })
    fleet.owner('a').onCommand = silent
    await fleet.members.find((node) => node !== fleet.owner('a'))?.crash()
    const away = Array.from({ length: 50 }, (_, index) => `key-${index}`).find(
      (key) => fleet.owner(key) !== fleet.owner('a'),
    )
    const calls = [cache.get('a'), cache.get(away as string), cache.getMany(['a', away as string])].map(codeOf)
    await until(() => cache.stats().retries > 0, 'a retry')
    await cache.destroy()
    t.strictSame(await Promise.all(calls), Array(3).fill('RINGHOLD_CLOSED'))
    t.equal(cache.stats().inFlight, 0)

    const unconnected = new Ringhold({ transport, nodes: fleet.urls })
    fleet.owner('a').hook = () => true
    const connecting = codeOf(unconnected.connect())
    await unconnected.destroy()
    t.equal(await connecting, 'RINGHOLD_CLOSED')
  },
)

testEachTransport('await using closes the client', async (t, transport) => {
  const fleet = await fakeFleet(t, 1)
  let client: Ringhold
  {
    await using cache = await Ringhold.connect({ transport, nodes: fleet.urls })
    client = cache
  }
  t.equal(client.status, 'closed')
})

/** Runs code with a connected client in a child process. Resolves with the exit code and the output. */
async function exitOf(t: Test, options: RingholdOptions, code: string): Promise<{ code: unknown; output: string }> {
  const program = `import { Ringhold } from '@ringhold/sdk'
    const cache = await Ringhold.connect(${JSON.stringify(options)})
    ${code}`
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  t.teardown(() => child.kill('SIGKILL'))
  const [output, [exitCode]] = await Promise.all([text(child.stdout), once(child, 'close')])
  return { code: exitCode, output: output.trim() }
}

/** Code that prints the timers and sockets which keep the process alive, after the next tick of the deadlines. */
const printResources = `
  await new Promise((resolve) => setTimeout(() => setImmediate(resolve), 20))
  const resources = process.getActiveResourcesInfo().filter((name) => /Timeout|Immediate|TCP/.test(name))
  console.log(JSON.stringify(resources))
  if (resources.length > 0) process.exit()`

testEachTransport(
  'an idle, closed or destroyed client does not keep the process alive, but a call in flight does',
  async (t, transport) => {
    const fleet = await fakeFleet(t, 3)
    const options = { transport, nodes: fleet.node('node-1').url, timeoutMs: patienceMs, connectTimeoutMs: patienceMs }
    const use = "await cache.set('a', 1); await cache.getMany(['a', 'b', 'c'])"
    for (const end of ['', 'await cache.close()', 'await cache.destroy()']) {
      const exit = await exitOf(t, options, `${use}; ${end}; ${printResources}`)
      t.strictSame(exit, { code: 0, output: '[]' }, end || 'idle')
    }
    const late = await exitOf(t, options, "cache.get('a').then((value) => console.log('got', value))")
    t.strictSame(late, { code: 0, output: 'got 1' })
  },
)
