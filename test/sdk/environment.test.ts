import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { optionsFrom } from '#sdk/environment.js'
import { Ringhold } from '#sdk/index.js'
import { settingsOf } from '#sdk/options.js'
import { test } from '#tap'
import { stateFolder } from '../cli/ringhold.ts'
import { fakeFleet, testEachTransport } from './fake-fleet.ts'

const secret = `rh_${'hunter2'.repeat(6)}x`

test('the variables of the CLI become options, unless those are given', async (t) => {
  const folder = stateFolder(t)
  for (const name of ['ca', 'cert', 'key']) writeFileSync(join(folder, name), `the ${name}`)
  const env = {
    RINGHOLD_NODES: '"a:1, https://b:2/cache"',
    RINGHOLD_TOKEN: ` '${secret}'\n`,
    RINGHOLD_ADDRESS_MAP: 'https://proxy/{name}/',
    RINGHOLD_TLS_CA: join(folder, 'ca'),
    RINGHOLD_TLS_CERT: join(folder, 'cert'),
    RINGHOLD_TLS_KEY: join(folder, 'key'),
  }
  const { seeds, token, tls, addressMap, failOpen } = settingsOf(optionsFrom(env, { failOpen: true, token: undefined }))
  t.strictSame([seeds, token, failOpen], [['https://a:1', 'https://b:2/cache'], secret, true])
  const files = (tls as () => object)()
  t.strictSame(Object.entries(files).map(String), ['ca,the ca', 'cert,the cert', 'key,the key'])
  t.equal(typeof addressMap === 'function' && addressMap({ name: 'n1', url: '' }), 'https://proxy/n1')

  const given = { nodes: 'c:3', token: 'other', addressMap: {}, tls: {} }
  t.strictSame(optionsFrom({ ...env, RINGHOLD_TLS_CA: join(folder, 'missing') }, given), given)
  const empty = Object.fromEntries(Object.keys(env).map((name) => [name, '']))
  t.strictSame(settingsOf(optionsFrom(empty, { nodes: 'c:3' })), settingsOf({ nodes: 'c:3' }))
})

test('the error for a missing or invalid variable names it, and shows no secret', async (t) => {
  for (const [name, value] of [
    ['RINGHOLD_NODES', ' '],
    ['RINGHOLD_TOKEN', `${secret}\n${secret}`],
    ['RINGHOLD_ADDRESS_MAP', 'http://{name}?token=hunter2'],
    ['RINGHOLD_TLS_CA', join(stateFolder(t), 'missing')],
    ['RINGHOLD_TLS_CA', '-----BEGIN KEY-----\nhunter2\n-----END KEY-----'],
  ] as const) {
    const message = new RegExp(`^(?!.*hunter2).*${name}`, 's')
    t.throws(() => optionsFrom({ RINGHOLD_NODES: 'a:1', [name]: value }, {}), { code: 'RINGHOLD_BAD_OPTION', message })
  }
})

testEachTransport('a client from the environment sends its access token, and never shows it', async (t, transport) => {
  const node = (await fakeFleet(t, 1)).node('node-1')
  t.intercept(process, 'env', { value: { RINGHOLD_NODES: node.url, RINGHOLD_TOKEN: secret } })
  await using cache = Ringhold.fromEnv({ transport })
  const shown: unknown[] = [cache, cache.cache('other')]
  cache.on('error', (error) => shown.push(error))
  await cache.set('a', 1)
  t.equal(node.seen[0]?.headers.authorization, `Bearer ${secret}`)
  await node.crash()
  shown.push(await cache.get('a', { timeoutMs: 100 }).catch((error) => error), cache.stats())
  t.notMatch(inspect(shown, { depth: null, showHidden: true, getters: true }), 'hunter2')
})

test('a short private key in place of its path is not printed', async (t) => {
  const body = `MC4CAQAwBQYDK2VwBCIEI${'k'.repeat(43)}`
  const pem = `-----BEGIN PRIVATE KEY----- ${body} -----END PRIVATE KEY----- `
  for (const key of [body, pem, Buffer.from(pem).toString('base64url')]) {
    const env = { RINGHOLD_NODES: 'a:1', RINGHOLD_TLS_CERT: import.meta.filename, RINGHOLD_TLS_KEY: key }
    t.throws(() => optionsFrom(env, {}), /cannot read the file \(ENOENT\); RINGHOLD_TLS_KEY/)
  }
})
