/** A client with an https seed, whose only node advertises an http address and has no TLS there, in virtual time. */
import { Cache } from '#sdk/cache.js'
import { clientStateOf } from '#sdk/client-state.js'
import { Engine } from '#sdk/engine.js'
import { type RingholdOptions, settingsOf } from '#sdk/options.js'
import { connectionFailure } from '#sdk/transport/attempt.js'
import type { Connection, ConnectionOptions } from '#sdk/transport/connection.js'
import { type Test, test } from '#tap'
import { seed } from '../../seed.ts'
import { seededRandom } from '../../sim/random.ts'
import { VirtualTime } from '../../sim/sdk/virtual-time.ts'
import { ScriptedNode } from '../call/virtual-client.ts'

const proxyUrl = 'https://proxy'
const roundTripMs = 100

async function clientBehindProxy(t: Test, options: Partial<RingholdOptions> = {}) {
  const time = new VirtualTime()
  const proxy = Object.assign(new ScriptedNode(time), { roundTripMs })
  const opened = new Set<string>()
  const openConnection = ({ url }: ConnectionOptions): Connection => {
    opened.add(url)
    if (url === proxyUrl) return proxy
    const cause = Object.assign(new Error('no TLS'), { code: 'ERR_SSL_WRONG_VERSION_NUMBER' })
    const failure = connectionFailure(url, { isSent: false, cause })
    const refusing: Pick<Connection, 'submit' | 'topology'> = {
      submit: (attempt) => void time.after(roundTripMs, () => attempt.fail(failure)),
      topology: () => time.sleep(roundTripMs).then(() => failure),
    }
    return Object.assign(new ScriptedNode(time), refusing)
  }
  const settings = settingsOf({ nodes: proxyUrl, awakeUs: 0, ...options })
  const engine = new Engine(settings, { runtime: time.runtimeOf(seededRandom(seed)), openConnection })
  t.capture(engine.events, 'warn')
  await time.until(engine.connect())
  return { cache: new Cache(clientStateOf(engine), 'default'), proxy, time, opened }
}

test('the first calls need only a few round trips to find the route through the seed', async (t) => {
  const { cache, time, opened } = await clientBehindProxy(t)
  const beginMs = time.nowMs
  await time.until(Promise.all(Array.from({ length: 50 }, (_, at) => cache.set(`key-${at}`, at))))
  t.ok(time.nowMs - beginMs <= 4 * roundTripMs, `${time.nowMs - beginMs} ms`)
  t.strictSame([...opened], [proxyUrl, 'https://127.0.0.1:1'])
})

test('a timeout at the seed does not advise http, although the address of the node has no TLS', async (t) => {
  for (const [routing, message] of [
    ['auto', /^no response from https:\/\/proxy (?!.*http:)/],
    ['direct', /This port does not use TLS/],
  ] as const) {
    const { cache, proxy, time } = await clientBehindProxy(t, { routing })
    proxy.stuckKey = 'a'
    t.match(await time.until(cache.set('a', 1).catch((error) => error)), { message }, routing)
  }
})
