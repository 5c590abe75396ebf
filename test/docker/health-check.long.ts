/** Runs the Dockerfile's health check and the Kubernetes probes against nodes in this process. */

import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { makeCertificates } from '#cli/fleet/certificates.js'
import { newNode } from '#node/start-node.js'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import tap, { test } from '#tap'
import { addNode } from '../integration/in-process-fleet.ts'
import { endNode } from '../node/end-node.ts'

const dockerfile = readFileSync(new URL('../../Dockerfile', import.meta.url), 'utf8').replaceAll('\\\n', '')
const [program, ...args] = JSON.parse(/^HEALTHCHECK .*?CMD (\[.*\])$/m.exec(dockerfile)?.[1] as string) as string[]

const folder = mkdtempSync(join(tmpdir(), 'ringhold-health-'))
tap.teardown(() => rmSync(folder, { recursive: true, force: true }))
const { ca, made } = await makeCertificates(folder, [['localhost']])
const { cert, key } = made[0] as (typeof made)[number]
const tls = { cert, key, ca: undefined, isMutual: false, isOptional: false }
const mutualTls = { ...tls, ca, isMutual: true }

/** Returns the exit code of the health check in a container with these variables. */
function healthCheck(variables: NodeJS.ProcessEnv): Promise<unknown> {
  const env = { PATH: process.env.PATH, ...variables }
  return new Promise((resolve) => execFile(program as string, args, { env }, (error) => resolve(error?.code ?? 0)))
}

async function plaintextStatus(url: string, path: string): Promise<number> {
  const response = await fetch(url.replace('https:', 'http:') + path)
  await response.arrayBuffer()
  return response.status
}

const modes = {
  'no TLS': undefined,
  TLS: tls,
  'TLS and a CA': { ...tls, ca },
  'optional TLS': { ...tls, isOptional: true },
  'mutual TLS': mutualTls,
}
for (const [mode, tls] of Object.entries(modes)) {
  test(`the health check and the probes pass with ${mode}`, async (t) => {
    const { clientUrl: url, peerUrl } = await addNode(t, [], 'n1', { tls })
    await until(async () => (await plaintextStatus(peerUrl, '/readyz')) === 200, 'the readiness probe passes')
    t.equal(await plaintextStatus(peerUrl, '/livez'), 200)
    t.equal(await healthCheck({ RINGHOLD_PORT: new URL(url).port }), 0)
    for (const path of ['/metrics', '/v1/topology'])
      t.equal(await plaintextStatus(url, path), tls?.isOptional === false ? 400 : 200, `${path} in plaintext`)
  })
}

test('a plaintext probe does not reveal the warnings of a node that requires TLS', async (t) => {
  const node = await addNode(t, [], 'n1', { tls: mutualTls })
  Object.defineProperty(node, 'warnings', { value: ['a warning that names a host'] })
  const probe = async () => {
    const response = await fetch(`${node.peerUrl.replace('https:', 'http:')}/readyz`)
    return response.ok && response.json()
  }
  t.strictSame(await until(probe, 'the node is ready'), { status: 'ready' })
})

test('the health check reads the host and port as the node does', async (t) => {
  const { port } = new URL((await addNode(t, [], 'n1')).clientUrl)
  for (const host of ['0.0.0.0', '"127.0.0.1"', ' localhost '])
    t.equal(await healthCheck({ RINGHOLD_HOST: host, RINGHOLD_PORT: `"${port}" ` }), 0, host)
})

test('the health check fails while a node is joining, and after it has stopped', async (t) => {
  const [port, seed] = await freePorts(2)
  const joining = { seeds: [`https://127.0.0.1:${seed}`], joinTimeoutMs: 600_000 }
  const node = newNode({ ...joining, port: port as number, peerPort: 0, tls: mutualTls, logLevel: 'silent' })
  node.start().catch(() => {})
  t.teardown(() => endNode(node))
  await until(async () => (await plaintextStatus(`http://127.0.0.1:${port}`, '/readyz')) === 503, 'the node listens')
  t.equal(await healthCheck({ RINGHOLD_PORT: String(port) }), 1)
  await node.cut()
  t.equal(await healthCheck({ RINGHOLD_PORT: String(port) }), 1)
})
