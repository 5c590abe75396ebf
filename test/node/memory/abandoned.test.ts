/** Abandons requests of every kind at random points. SEED repeats the requests of a run, but not their timing. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { makeCertificates } from '#cli/fleet/certificates.js'
import { lineOf } from '#node/auth/token-list.js'
import { configOf } from '#node/config/config.js'
import { CacheNode } from '#node/node.js'
import { Ringhold } from '#sdk/index.js'
import { leaksOf } from '#support/balances.ts'
import { type Test, test } from '#tap'
import { agree, settle } from '../../integration/in-process-fleet.ts'
import { seed } from '../../seed.ts'
import { seededRandom } from '../../sim/random.ts'
import { loansIn, loansOfEngine } from '../end-node.ts'
import { abandon, isValueOf, keys, kinds, type Target, targetOf } from './abandoned-requests.ts'
import { fill } from './small-accounts.ts'

const rounds = 12

async function startNodes(t: Test, hasTls: boolean, hasTokens: boolean) {
  const folder = t.testdir()
  const [cert, key, ca, tokens] = ['n1.pem', 'n1-key.pem', 'ca.pem', 'tokens'].map((name) => join(folder, name))
  if (hasTls) await makeCertificates(folder, [['n1', 'localhost', '127.0.0.1']])
  writeFileSync(tokens as string, lineOf('app', 'app-token', ['default:write', 'publish=news', 'subscribe=news']))
  const errors: string[] = []
  const logger = pino({ level: 'error' }, { write: (line) => void errors.push(line) })
  const nodes: CacheNode[] = []
  for (const name of ['n1', 'n2']) {
    const config = configOf({
      ...{ RINGHOLD_NAME: name, RINGHOLD_PORT: '0', RINGHOLD_PEER_PORT: '0', RINGHOLD_RESP_PORT: '0' },
      ...{ RINGHOLD_MEMORY: '64MiB', RINGHOLD_SECRET: 'a-secret-of-this-very-test', RINGHOLD_SEEDS: nodes[0]?.peerUrl },
      ...(hasTls && { RINGHOLD_TLS_CERT: cert, RINGHOLD_TLS_KEY: key, RINGHOLD_TLS_CA: ca }),
      ...(hasTokens && { RINGHOLD_TOKENS: tokens }),
    })
    const node = new CacheNode({ config, logger, onFatal: (error) => errors.push(error.message) })
    t.teardown(() => node.cut())
    await node.start()
    nodes.push(node)
  }
  await agree(nodes)
  await settle(nodes)
  const access = { ca: hasTls ? readFileSync(ca as string) : undefined, token: hasTokens ? 'app-token' : undefined }
  return { nodes, errors, access }
}

for (const [hasTls, hasTokens] of [
  [false, false],
  [true, true],
  [false, true],
  [true, false],
] as const) {
  const setup = `${hasTls ? 'with' : 'without'} TLS and ${hasTokens ? 'with' : 'without'} permissions`
  test(`abandoned requests leave nothing borrowed and harm no other client, ${setup} (SEED=${seed})`, async (t) => {
    const { nodes, errors, access } = await startNodes(t, hasTls, hasTokens)
    const client = await Ringhold.connect({
      ...{ nodes: nodes.map(({ clientUrl }) => clientUrl), timeoutMs: 20_000, connectTimeoutMs: 20_000 },
      ...{ token: access.token, tls: access.ca && { ca: access.ca } },
    })
    t.teardown(() => client.destroy())
    const storeAll = () => Promise.all(keys.map((key) => client.set(key, Buffer.alloc(500_000, key))))
    const wrongKeys: string[] = []
    const checkAll = async () => {
      for (const key of keys) {
        const value = await client.get<Uint8Array | string>(key)
        if (value !== undefined && !isValueOf(key, Buffer.from(value))) wrongKeys.push(key)
      }
    }
    const targets = nodes.map((node) => targetOf(node, access))
    for (let round = 0; round < rounds; round++) {
      await storeAll()
      const node = nodes[round % 2] as CacheNode
      const target = targets[round % 2] as Target
      // In half of the rounds an account is full, so that the requests are abandoned while they wait for memory.
      const full = [undefined, node.accounts.input, undefined, node.accounts.output][round % 4]
      const release = full && fill(full, { freeOverdrafts: round % 3 === 0 ? 1 : 0 })
      const randomOf = (at: number) => seededRandom(seed * 1_000_003 + round * 1_000 + at + Number(hasTls) * 100)
      const abandoned = Promise.all(kinds.map((kind, at) => abandon(target, kind, randomOf(at))))
      await Promise.all([abandoned.finally(release), checkAll()])
      await checkAll()
    }
    t.strictSame(wrongKeys, [], 'every value has only its own bytes')
    t.strictSame(
      await leaksOf(() => nodes.flatMap((node) => [...loansIn(node.accounts), ...loansOfEngine(node)]), 15_000),
      [],
      'nothing is borrowed',
    )
    t.strictSame(errors, [], 'the nodes have logged no error')
    await t.resolves(storeAll(), 'large writes succeed')
  })
}
