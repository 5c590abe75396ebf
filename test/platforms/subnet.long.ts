import { test } from '#tap'
import { runSandboxed, sandboxTimeoutMs as timeout } from './sandbox.ts'
import type { InterfacesReport } from './two-interfaces.ts'

const tls = {
  RINGHOLD_TLS_CERT: '/run/tls/cache.internal.pem',
  RINGHOLD_TLS_KEY: '/run/tls/cache.internal-key.pem',
  RINGHOLD_TLS_CA: '/run/tls/ca.pem',
}

function start(RINGHOLD_ADVERTISE_SUBNET: string, others: object): Promise<InterfacesReport> {
  return runSandboxed('two-interfaces.ts', JSON.stringify({ RINGHOLD_ADVERTISE_SUBNET, ...others }))
}

test('nodes with the same variables form a fleet at their addresses in the range', { timeout }, async (t) => {
  const rows: [subnet: string, others: object, client: string, peer: string][] = [
    ['10.2.0.0/16', {}, 'http://10.2.0.1:7001', 'http://10.2.0.1:7101'],
    ['10.0.0.0/8', { RINGHOLD_HOST: '::' }, 'http://10.1.0.1:7001', 'http://10.1.0.1:7101'],
    ['fd00::/8', { RINGHOLD_HOST: '::', ...tls }, 'https://[fd00:3::1]:7001', 'https://[fd00:3::1]:7101'],
    ['10.2.0.0/16', { KUBERNETES_SERVICE_HOST: '10.1.0.9', ...tls }, 'https://10.2.0.1:7001', 'https://10.2.0.1:7101'],
  ]
  for (const [subnet, others, client, peer] of rows)
    t.match(await start(subnet, others), { urls: { client, peer }, copies: 2, routing: 'direct' }, peer)
})

test('a configured URL wins over the range', { timeout }, async (t) => {
  const { urls } = await start('10.2.0.0/16', { RINGHOLD_URL: 'http://cache.internal:7001' })
  t.strictSame(urls, { client: 'http://cache.internal:7001', peer: 'http://10.2.0.1:7101' })
})

test('a node with a mistyped range names the cause in its only line, before it listens', { timeout }, async (t) => {
  const rows: [subnet: string, exitCode: number, line: RegExp][] = [
    ['10.3.0.0/16', 1, /^ringhold: .* addresses \(10\.1\.0\.1, 10\.2\.0\.1, fd00:3::1;.*\n$/],
    ['10.2.0/16', 2, /^ringhold: .*10\.2\.0\/16 is not an address range.*\n$/],
    ['fd00::/8', 2, /^ringhold: .*accepts only IPv4.*\n$/],
  ]
  for (const [subnet, exitCode, log] of rows) t.match(await start(subnet, {}), { exitCode, log }, subnet)
})
