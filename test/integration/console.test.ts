/** Tests `ringhold console` with the fleets that it must reach: with TLS, behind an address map, and after a restart. */
import { join } from 'node:path'
import { keyHeader } from '#cli/console/request-guard.js'
import { makeCertificates } from '#cli/fleet/certificates.js'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { startConsole } from '../cli/console/start-console.ts'
import { called, stateFolder } from '../cli/ringhold.ts'
import { addNode, agree } from './in-process-fleet.ts'

const secrets = ['a secret of this very test']

async function newAccess(t) {
  const tokens = join(stateFolder(t), 'tokens')
  return { tokens, token: (await called(['token', 'operator', 'admin', '--file', tokens], {})).stdout.trim() }
}

/** Starts a console, and returns functions that use it as its page does. */
async function openConsole(t, words, env) {
  const [port] = await freePorts(1)
  const { origin, hash } = new URL((await startConsole(t, [...words, '--port', `${port}`], env)).url)
  const headers = { [keyHeader]: hash.slice('#key='.length) }
  const post = (path, body) => fetch(origin + path, { method: 'POST', headers, body: JSON.stringify(body) })
  const get = async (path) => (await fetch(origin + path, { headers })).json()
  const feedWhen = (isMet) => until(() => get('/feed').then((feed) => isMet(feed) && feed), `a feed with ${isMet}`)
  const events = async () => (await get('/events')).lines.map(({ text }) => text)
  return { post, get, feedWhen, events }
}

async function useConsole(t, { post, get, feedWhen, events }, token, nodes) {
  await feedWhen(({ loss }) => loss?.wantsToken)
  t.equal((await post('/token', { token: 'rh_wrong' })).status, 401)
  t.equal((await post('/token', { token })).status, 204, 'it signs in')
  await feedWhen(({ picture }) => picture?.nodes.filter(({ figures }) => figures).length === nodes)
  await post('/entries/save', { cache: 'shop', key: 'cart', value: 'full' })
  const keys = []
  for (let query = '?limit=50'; query !== undefined;) {
    const page = await get(`/v1/caches/shop/keys${query}`)
    keys.push(...page.keys)
    query = page.cursor && `?cursor=${page.cursor}`
  }
  t.match(await (await post('/entries/list', { cache: 'shop', keys })).json(), [{ key: 'cart', value: 'full' }])
  await until(async () => (await get('/events')).reporters.length === nodes, 'every node reports its events')
  await post('/entries/clear', { cache: 'shop' })
  await until(async () => (await events()).includes('Cache “shop” was cleared.'), 'the clear is listed')
  const listed = await events()
  t.strictSame(listed, [...new Set(listed)], 'each event is listed once')
}

test('the console of a fleet with TLS and client certificates', async (t) => {
  const folder = stateFolder(t)
  await makeCertificates(folder, [['n1']])
  const { tokens, token } = await newAccess(t)
  const env = {
    RINGHOLD_TLS_CERT: join(folder, 'n1.pem'),
    RINGHOLD_TLS_KEY: join(folder, 'n1-key.pem'),
    RINGHOLD_TLS_CA: join(folder, 'ca.pem'),
  }
  const tls = {
    cert: env.RINGHOLD_TLS_CERT,
    key: env.RINGHOLD_TLS_KEY,
    ca: env.RINGHOLD_TLS_CA,
    isMutual: true,
    isOptional: false,
  }
  const start = async (name, others) => {
    const [port, peerPort] = await freePorts(2)
    const [url, peerUrl] = [port, peerPort].map((each) => `https://127.0.0.1:${each}`)
    return addNode(t, others, name, { port, peerPort, url, peerUrl, tls, tokens, secrets })
  }
  const first = await start('n1', [])
  await agree([first, await start('n2', [first])])
  await useConsole(t, await openConsole(t, ['--nodes', first.clientUrl], env), token, 2)
})

test('the console of a fleet behind an address map, which restarts as a whole', async (t) => {
  const [port, unused] = await freePorts(2)
  // The node is named 127.0.0.1, because that is the only name that resolves to this machine on every system.
  const start = (access) => addNode(t, [], '127.0.0.1', { port, url: `http://127.0.0.1:${unused}`, secrets, ...access })
  let node = await start({})
  const page = await openConsole(t, ['--nodes', `http://127.0.0.1:${port}`, '--address-map', `http://{name}:${port}`])
  const starts = async () => (await page.events()).filter((text) => text === '127.0.0.1 is alive.').length
  const restart = async (access) => {
    await node.cut()
    node = await start(access)
  }

  const before = await page.feedWhen(({ picture }) => picture)
  await until(async () => (await starts()) === 1, 'the first start is listed')
  await restart({})
  await page.feedWhen(({ picture, session }) => picture && session !== before.session)
  await until(async () => (await starts()) === 2, 'the second start is listed')

  for (const round of [1, 2]) {
    const { tokens, token } = await newAccess(t)
    await restart({ tokens })
    await page.feedWhen(({ loss }) => loss?.wantsToken)
    t.strictSame(await page.events(), [], `restart ${round}: a refusal discards the events of the previous fleet`)
    await useConsole(t, page, token, 1)
  }
})
