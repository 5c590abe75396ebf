/** Follows the steps of docs/access.md that add access tokens and TLS to a running fleet, while applications use it. */
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Ringhold, type RingholdOptions } from '@ringhold/sdk'
import { lineOf } from '#node/auth/token-list.js'
import { freePorts } from '#support/free-ports.ts'
import { type NodeProcess, startProcess } from '#support/node-process.ts'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { called, stateFolder } from '../cli/ringhold.ts'
import { Application } from '../end-to-end/application.ts'

const size = 3
const entries = Array.from({ length: 500 }, (_, at) => [`key-${at}`, { at }] as const)
/** The test does not measure latency, and cores may be shared. */
const timeoutMs = 30_000
const slowly = { everyMs: 500 }

test('a fleet adopts access tokens and then TLS, with no failed call, and doctor follows the steps', async (t) => {
  const folder = stateFolder(t)
  const [tokens, ca] = [join(folder, 'tokens'), join(folder, 'ca.pem')]
  const ports = await freePorts(2 * size)
  const urlsWith = (scheme: string) => ports.slice(0, size).map((port) => `${scheme}://127.0.0.1:${port}`)
  const env: Record<string, string> = {
    RINGHOLD_SECRET: 'the-secret-of-the-fleet',
    RINGHOLD_SEEDS: ports
      .slice(size)
      .map((port) => `127.0.0.1:${port}`)
      .join(),
  }
  const start = (at: number) => {
    const own = { RINGHOLD_NAME: `n${at}`, RINGHOLD_PORT: `${ports[at]}`, RINGHOLD_PEER_PORT: `${ports[size + at]}` }
    return startProcess(t, { env: { ...env, ...own } })
  }
  const operator: NodeJS.ProcessEnv = { RINGHOLD_NODES: urlsWith('http').join() }
  const cli = (...words: string[]) => called([...words, '--timeout', `${patienceMs}ms`], operator)
  const settled = () => until(async () => (await cli('wait', `${size}`)).code === 0, 'the fleet is whole', slowly)
  const doctorPasses = (...flags: string[]) =>
    until(async () => (await cli('doctor', ...flags)).code === 0, 'the doctor finds no problem', slowly)

  const nodes = Array.from({ length: size }, (_, at) => start(at))
  const restartAll = async (change: Record<string, string>, difference: RegExp) => {
    Object.assign(env, change)
    for (const at of nodes.keys()) {
      t.equal(await (nodes[at] as NodeProcess).end('SIGTERM'), 0)
      nodes[at] = start(at)
      await settled()
      if (at > 0) continue
      t.match(await cli('doctor', '--strict'), { code: 4, stdout: difference })
      await doctorPasses()
    }
  }
  const writeTokens = (...lines: string[]) => {
    writeFileSync(`${tokens}.new`, lines.join('\n'))
    renameSync(`${tokens}.new`, tokens)
  }
  const allAnswer = (status: number, headers = {}) => {
    const answers = async (url: string) => (await fetch(`${url}/v1/topology`, { headers })).status === status
    const doAll = async () => (await Promise.all(urlsWith('http').map(answers))).every(Boolean)
    return until(doAll, `all nodes answer with ${status}`, slowly)
  }
  const applications: Application[] = []
  /** Replaces the running application with one that has other options. */
  const deploy = async (options: RingholdOptions) => {
    const client = await Ringhold.connect({ ...options, timeoutMs, connectTimeoutMs: timeoutMs })
    t.teardown(() => client.destroy())
    if (applications.length === 0) await client.setMany(entries)
    const before = applications.at(-1)
    applications.push(new Application(client, `application-${applications.length}`, entries))
    await before?.stop()
    return client
  }
  t.teardown(() => applications.at(-1)?.stop())
  await settled()
  const anonymous = await deploy({ nodes: urlsWith('http') })

  writeTokens('anonymous admin')
  await restartAll({ RINGHOLD_TOKENS: tokens }, /RINGHOLD_TOKENS is set on n0, but not on n1, n2/)
  const lines = [lineOf('shop', 'shop', ['write']), lineOf('operator', 'operator', ['admin'])]
  writeTokens('anonymous admin', ...lines)
  await allAnswer(200, { authorization: 'Bearer shop' })
  const plain = await deploy({ nodes: urlsWith('http'), token: 'shop' })
  await anonymous.close()
  operator.RINGHOLD_TOKEN = 'operator'
  writeTokens(...lines)
  await allAnswer(401)
  await doctorPasses('--strict')

  await called(['certs', folder], {})
  const pair = { RINGHOLD_TLS_CERT: join(folder, 'localhost.pem'), RINGHOLD_TLS_KEY: join(folder, 'localhost-key.pem') }
  await restartAll({ ...pair, RINGHOLD_TLS_CA: ca, RINGHOLD_TLS_OPTIONAL: '1' }, /RINGHOLD_TLS_CERT is set on n0,/)
  const encrypted = await deploy({ nodes: urlsWith('https'), token: 'shop', tls: { ca: readFileSync(ca) } })
  await plain.close()
  Object.assign(operator, { RINGHOLD_NODES: urlsWith('https').join(), RINGHOLD_TLS_CA: ca })
  const used = Object.values(encrypted.stats().nodes).map(({ url }) => url)
  t.strictSame(used, urlsWith('https'), 'the client is encrypted while the nodes still advertise http')
  await restartAll({ RINGHOLD_TLS_OPTIONAL: '' }, /RINGHOLD_TLS_OPTIONAL is set on n1, n2, but not on n0/)
  await doctorPasses('--strict')

  await applications.at(-1)?.stop()
  for (const { faults, calls } of applications) t.strictSame([faults, calls > 0], [[], true], `${calls} calls`)
  t.equal(encrypted.stats().routing, 'direct')
  t.strictSame(
    await encrypted.getMany(entries.map(([key]) => key)),
    entries.map(([, value]) => value),
  )
})
