import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { get } from 'node:https'
import { connect, createServer } from 'node:net'
import { totalmem } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { json } from 'node:stream/consumers'
import type { NodeStats } from '#cli/fleet/node-api.js'
import { issue } from '#support/certificate-chain.ts'
import { freePorts } from '#support/free-ports.ts'
import { startProcess } from '#support/node-process.ts'
import { until } from '#support/until.ts'
import { test } from '#tap'

const warning = /RINGHOLD_TLS_CA=\S+ lacks the root CA/g

test('a CA file without the root is named in --check, at the start, in the statistics and after a reload', async (t) => {
  const folder = t.testdir()
  const root = issue(folder, 'root', 'ca')
  const middle = issue(folder, 'middle', 'ca', root)
  const [cert, ca] = [join(folder, 'chain.pem'), join(folder, 'ca.pem')]
  writeFileSync(cert, issue(folder, 'node', 'node', middle).cert + middle.cert)
  writeFileSync(ca, middle.cert)
  const env = { RINGHOLD_TLS_CERT: cert, RINGHOLD_TLS_KEY: join(folder, 'node.key'), RINGHOLD_TLS_CA: ca }

  const check = startProcess(t, { env, args: ['--check'] })
  t.equal(await check.ended, 0)
  t.match(check.stdout, warning)

  // One seed is the node itself, under another address. The other forwards to it, and so looks like another node.
  const [port, clientPort, otherPort] = await freePorts(3)
  const forwarder = createServer((socket) => pipeline(socket, connect(Number(port), '127.0.0.1'), socket, () => {}))
  await once(forwarder.listen(otherPort, '127.0.0.1'), 'listening')
  t.teardown(() => void forwarder.close())
  const otherSeed = `https://127.0.0.1:${otherPort}`
  const seeded = {
    RINGHOLD_PORT: String(clientPort),
    RINGHOLD_PEER_PORT: String(port),
    RINGHOLD_SEEDS: `https://127.0.0.1:${port},${otherSeed}`,
  }
  const node = startProcess(t, {
    env: { ...env, ...seeded, RINGHOLD_PEER_URL: `https://localhost:${port}`, RINGHOLD_JOIN_TIMEOUT_MS: '100' },
  })
  await until(() => node.stdout.match(warning), 'the node warns')
  const stats = () =>
    new Promise<NodeStats>((resolve, reject) => {
      get(`https://127.0.0.1:${clientPort}/v1/stats`, { ca: root.cert, agent: false }, (reply) =>
        resolve(json(reply) as Promise<NodeStats>),
      ).on('error', reject)
    })
  const failure = await until(async () => (await stats()).failedHandshakes?.[0], 'the handshakes fail')
  t.match(failure, { url: otherSeed, reason: /UNABLE_TO_GET_ISSUER_CERT/ })
  t.equal((await stats()).failedHandshakes?.length, 1, 'the handshakes with itself do not count')
  t.match((await stats()).placement, { machineBytes: totalmem() })

  writeFileSync(ca, `# The same certificate.\n${middle.cert}`)
  node.signal('SIGHUP')
  await until(() => node.stdout.match(warning)?.length === 2, 'the node warns again')
  writeFileSync(ca, root.cert)
  node.signal('SIGHUP')
  await until(async () => (await stats()).failedHandshakes?.length === 0, 'a handshake succeeds')
  t.equal(node.stdout.match(warning)?.length, 2)

  t.strictSame((await stats()).rejectedFiles, [])
  writeFileSync(ca, middle.cert)
  node.signal('SIGHUP')
  await until(() => node.stdout.match(warning)?.length === 3, 'the node keeps its CA')
  t.strictSame((await stats()).rejectedFiles, ['tls'])
})
