/** A node reports what it refuses or gives up in its log, and `doctor` shows it as a notice. */
import { join } from 'node:path'
import { connect } from 'node:tls'
import { pino } from 'pino'
import type { Finding } from '#cli/doctor/finding.js'
import { lineOf } from '#node/auth/token-list.js'
import { configOf } from '#node/config/config.js'
import { CacheNode } from '#node/node.js'
import { defaultShareSlots } from '#node/store/eviction/shares.js'
import { Ringhold } from '#sdk/index.js'
import { type Issued, issue } from '#support/certificate-chain.ts'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { endNode } from '../../node/end-node.ts'
import { send } from '../../node/http/wire.ts'
import { RedisClient } from '../../node/resp/redis-client.ts'
import { called } from '../ringhold.ts'

/** Starts a node, and returns it with its warnings and a function that runs `doctor --strict`, which must pass. */
async function nodeWith(t: Test, variables: Record<string, string>) {
  const log: Record<string, string>[] = []
  const logger = pino({ level: 'warn' }, { write: (line) => void log.push(JSON.parse(line)) })
  const config = configOf({ RINGHOLD_PORT: '0', RINGHOLD_PEER_PORT: '0', ...variables })
  const node = new CacheNode({ config: { ...config, respPort: 0 }, logger, onFatal: (error) => t.error(error) })
  t.teardown(() => endNode(node))
  await node.start()
  const noticeOf = async (code: string, env: Record<string, string> = {}) => {
    const ran = await called(['doctor', '--strict', '--json', '--seeds', node.clientUrl], env)
    t.equal(ran.code, 0, ran.stderr)
    return (JSON.parse(ran.stdout).findings as Finding[]).find((finding) => finding.code === code)
  }
  return { node, noticeOf, logged: (pattern: RegExp) => log.filter(({ msg = '' }) => pattern.test(msg)) }
}

test('an access token at its rate limit is reported on every interface, and named only to admins', async (t) => {
  const limited = ['by-http', 'by-redis', 'by-sdk']
  const lines = [
    lineOf('ops', 'ops', ['admin']),
    lineOf('modest', 'modest', ['write', 'default:admin', '1000/s']),
    ...limited.map((name) => lineOf(name, name, ['write', '1/s'])),
  ]
  const tokens = join(t.testdir({ tokens: lines.join('\n') }), 'tokens')
  const { node, noticeOf, logged } = await nodeWith(t, {
    RINGHOLD_TOKENS: tokens,
    RINGHOLD_SECRET: 'the-secret-of-this-test',
  })
  const get = (token: string, path = '/v1/caches/default/keys/k') =>
    send(node.clientUrl, { path, headers: { authorization: `Bearer ${token}` } })
  const hasLogged = (name: string) => logged(/rate limit/).some(({ by }) => by === name)
  await get('modest')
  await new RedisClient(t, node.respPort).all('AUTH modest', 'MGET a b c')
  t.equal(await noticeOf('rate-limited', { RINGHOLD_TOKEN: 'ops' }), undefined)
  t.match(String((await get('modest', '/metrics')).body), /^ringhold_throttled_requests_total 0$/m)

  for (let refused = 0; refused < 3;) refused += Number((await get('by-http')).status === 429)
  await new RedisClient(t, node.respPort).all('AUTH by-redis', 'MGET a b')
  const client = await Ringhold.connect({ nodes: node.clientUrl, token: 'by-sdk', timeoutMs: patienceMs })
  const read = client.getMany(['a', 'b', 'c']).catch(() => {})
  await until(() => hasLogged('by-sdk'), 'the SDK is throttled')
  client.destroy()
  await read

  t.strictSame(
    logged(/rate limit/).map(({ by }) => by),
    limited,
  )
  t.match(await noticeOf('rate-limited', { RINGHOLD_TOKEN: 'ops' }), { text: /tokens by-http, by-redis, by-sdk have/ })
  const unnamed = await noticeOf('rate-limited', { RINGHOLD_TOKEN: 'modest' })
  t.match(unnamed, { level: 'notice', text: /^an access token has reached its rate limit/ })
  const [metrics, stats] = [(await get('ops', '/metrics')).body, (await get('modest', '/v1/stats')).body].map(String)
  t.match(metrics, /^ringhold_throttled_requests_total [1-9]/m)
  t.notMatch(JSON.stringify([unnamed, metrics, stats]), /by-(http|redis|sdk)/)
})

test('a refused client certificate is reported with its reason, on both ports for clients', async (t) => {
  const folder = t.testdir()
  const ca = issue(folder, 'ca', 'ca')
  const [own, expired] = [issue(folder, 'own', 'node', ca), issue(folder, 'old', 'expired', ca)]
  const foreign = issue(folder, 'foreign', 'node', issue(folder, 'other-ca', 'ca'))
  const files = {
    RINGHOLD_TLS_CA: join(folder, 'ca.pem'),
    RINGHOLD_TLS_CERT: join(folder, 'own.pem'),
    RINGHOLD_TLS_KEY: join(folder, 'own.key'),
  }
  const { node, noticeOf, logged } = await nodeWith(t, { ...files, RINGHOLD_TLS_MUTUAL: '1' })
  const shakeHands = (port: number | undefined, { cert, key }: Partial<Issued>, trusted = ca.cert) =>
    new Promise((resolve) => {
      const socket = connect({ host: '127.0.0.1', port, ca: trusted, cert, key }, () => socket.end())
      socket
        .on('error', () => {})
        .on('close', resolve)
        .resume()
    })
  await shakeHands(node.respPort, own)
  await shakeHands(node.respPort, own, foreign.cert)
  t.equal(await noticeOf('certificates-refused', files), undefined, 'not for a client that distrusts the node')

  const reasons = () => logged(/client certificate refused/).map(({ code }) => code)
  await until(async () => {
    const client = new Ringhold({ nodes: node.clientUrl, tls: { ca: ca.cert, cert: expired.cert, key: expired.key } })
    const message = await client
      .on('error', () => {})
      .ping()
      .then(String, String)
    client.destroy()
    return message.includes('may have expired') && reasons().length > 0
  }, "the client's error names expiry, and the node logs it")
  for (const certificate of [expired, foreign, foreign, {}]) await shakeHands(node.respPort, certificate)
  await until(() => reasons().includes('NO_CERTIFICATE'), 'the last handshake is logged')
  t.strictSame(reasons(), ['CERT_HAS_EXPIRED', 'UNABLE_TO_VERIFY_LEAF_SIGNATURE', 'NO_CERTIFICATE'])
  t.match(await noticeOf('certificates-refused', files), { text: /: CERT_HAS_EXPIRED, NO_CERTIFICATE, UNABLE_TO/ })
})

test('the cache that ends the default memory shares is reported, unless there were none', async (t) => {
  for (const memoryShare of [0.1, 0.25]) {
    const { node, noticeOf, logged } = await nodeWith(t, { RINGHOLD_CACHES: JSON.stringify({ own: { memoryShare } }) })
    await using client = await Ringhold.connect({ nodes: node.clientUrl, timeoutMs: patienceMs })
    await client.cache('own').set('k', 1)
    for (let at = 0; at < defaultShareSlots; at++) await client.cache(`cache-${at}`).set('k', 1)
    t.equal(await noticeOf('no-default-shares'), undefined)
    await client.cache('further').set('k', 1)
    const notice = await noticeOf('no-default-shares')
    if (memoryShare === 0.25) t.equal(notice, undefined)
    else {
      t.match(notice, { level: 'notice', text: /^more than 16 caches/, advice: /memoryShare/ })
      await until(() => logged(/^more than 16 caches/).length === 1, 'the node logs it')
    }
  }
})
