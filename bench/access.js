/**
 * `npm run bench -- access` measures the cost of authentication and TLS. It alternates the load between three-node
 * fleets with different security settings, and reports throughput relative to the unsecured fleet.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { lineOf } from '@ringhold/cache-node/tokens'
import { Ringhold } from '@ringhold/sdk'
import { Agent, request } from 'undici'
import { optionsOf } from '../chaos/dist/options.js'
import { makeCertificates } from '../cli/dist/fleet/certificates.js'
import { freePorts } from '../test/support/dist/free-ports.js'
import { NodeProcess } from '../test/support/dist/node-process.js'
import { until } from '../test/support/dist/until.js'

const values = optionsOf('npm run bench -- access [--rounds <number>]', { rounds: { type: 'string', default: '8' } })
const rounds = Number(values.rounds)
const turnMs = 1_000
const size = 3
const keys = 2_003

const folder = mkdtempSync(join(tmpdir(), 'ringhold-bench-'))
const nodes = []
process.on('exit', () => {
  for (const node of nodes) node.signal('SIGKILL')
  rmSync(folder, { recursive: true })
})
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))

const token = 'token-of-the-benchmark'
const tokens = join(folder, 'tokens')
writeFileSync(tokens, lineOf('bench', token, ['write']))
await makeCertificates(folder, [['node']])
const [cert, key, ca] = ['node.pem', 'node-key.pem', 'ca.pem'].map((name) => join(folder, name))
const fleets = {
  open: await startFleet({}, {}),
  'secret and token': await startFleet(
    { RINGHOLD_SECRET: 'secret-of-the-benchmark', RINGHOLD_TOKENS: tokens },
    { token },
  ),
  TLS: await startFleet(
    { RINGHOLD_TLS_CERT: cert, RINGHOLD_TLS_KEY: key, RINGHOLD_TLS_CA: ca },
    { tls: { ca: readFileSync(ca) } },
  ),
}

const [small, large] = ['x'.repeat(100), 'x'.repeat(20_000)]
const reading = ({ cache }, key) => (key % 5 === 0 ? cache.set(`k${key}`, small) : cache.get(`k${key}`))
const loads = [
  ['streams, 80% reads, 256 in flight', 256, reading],
  ['streams, writes, 64 in flight', 64, ({ cache }, key) => cache.set(`k${key}`, small)],
  ['streams, 20 kB writes, 16 in flight', 16, ({ cache }, key) => cache.set(`l${key % 100}`, large)],
  ['REST, 80% reads, 64 in flight', 64, ({ rest }, key) => rest(key)],
]
console.log(`${''.padEnd(40)}${Object.keys(fleets).join('   ')}`)
for (const [what, concurrency, call] of loads) {
  const calls = Object.fromEntries(Object.keys(fleets).map((name) => [name, 0]))
  for (let round = -1; round < rounds; round++) {
    const order = Object.keys(fleets)
    if (round % 2 !== 0) order.reverse()
    for (const name of order) {
      const done = await turn(fleets[name], concurrency, call)
      // The first round only warms up V8.
      if (round >= 0) calls[name] += done
    }
  }
  const ratios = Object.values(calls).map((count) => `× ${(count / calls.open).toFixed(2)}`)
  console.log(`${what.padEnd(40)}${ratios.join('   ')}   (baseline: ${Math.round(calls.open / rounds)} ops/s)`)
}
process.exit()

/** Runs the load against one fleet for `turnMs` and returns the throughput in ops/s. */
async function turn(fleet, concurrency, call) {
  const begunAt = performance.now()
  let calls = 0
  const caller = async () => {
    while (performance.now() - begunAt < turnMs) await call(fleet, (calls++ * 7_919) % keys)
  }
  await Promise.all(Array.from({ length: concurrency }, caller))
  return (1_000 * calls) / (performance.now() - begunAt)
}

async function startFleet(env, { tls, token }) {
  const ports = await freePorts(2 * size)
  const started = Array.from({ length: size }, (_, at) => {
    const seeds = ports.slice(size).map((port) => `127.0.0.1:${port}`)
    const own = { RINGHOLD_NAME: `n${at}`, RINGHOLD_PORT: `${ports[at]}`, RINGHOLD_PEER_PORT: `${ports[size + at]}` }
    return new NodeProcess({ env: { ...own, RINGHOLD_SEEDS: seeds.join(), ...env } })
  })
  nodes.push(...started)
  const urls = await Promise.all(started.map(async (node) => (await node.ready()).client))
  const cache = await Ringhold.connect({ nodes: urls, tls, token, timeoutMs: 30_000, connectTimeoutMs: 30_000 })
  const asking = { dispatcher: new Agent({ connect: tls }), headers: token && { authorization: `Bearer ${token}` } }
  const areWhole = async () => {
    const all = await Promise.all(urls.map(async (url) => (await request(`${url}/v1/stats`, asking)).body.json()))
    return all.every(({ copies }) => copies.underReplicatedTokens === 0)
  }
  await until(areWhole, 'all tokens have two copies', { everyMs: 200 })
  const rest = async (key) => {
    const url = `${urls[key % size]}/v1/caches/default/keys/k${key}`
    const { statusCode, body } = await request(url, { ...asking, ...(key % 5 === 0 && { method: 'PUT', body: small }) })
    await body.dump()
    if (statusCode >= 400 && statusCode !== 404) throw new Error(`${url} returned status ${statusCode}`)
  }
  return { cache, rest }
}
