import { X509Certificate } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { keyHeader } from '#cli/console/request-guard.js'
import { makeCertificates } from '#cli/fleet/certificates.js'
import { startNode } from '#node/index.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { endNode } from '../node/end-node.ts'
import { called, startFleet } from './ringhold.ts'

test('a new access token authenticates with --token and with RINGHOLD_TOKEN', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-token-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const tokens = join(folder, 'tokens')
  const made = await called(['token', 'shop', 'write', 'stock:read', '500/s', '--file', tokens], {})
  const token = made.stdout.trim()
  t.match(token, /^rh_[\w-]{43}$/)
  t.notOk(readFileSync(tokens, 'utf8').includes(token))
  t.equal(statSync(tokens).mode & 0o077, 0)
  const again = await called(['token', 'shop', 'read', '--file', tokens], {})
  t.match(again, { code: 2, stderr: /RINGHOLD_BAD_OPTION.*"shop" is used twice/ })
  t.match(await called(['token', 'shop', 'all'], {}), { code: 2, stderr: /"all" is not a permission/ })

  const secrets = ['a secret of this very test']
  const node = await startNode({ name: 'n1', port: 0, peerPort: 0, logLevel: 'silent', secrets, tokens })
  t.teardown(() => endNode(node))
  const run = (words: string[], env = {}) => called(['--seeds', node.clientUrl, '--timeout-ms', '20000', ...words], env)
  t.match(await run(['set', 'k', 'v', '--token', token]), { code: 0 })
  t.match(await run(['get', 'k'], { RINGHOLD_TOKEN: token }), { code: 0, stdout: 'v' })
  t.match(await run(['stats', '--token', token]), { code: 0, stdout: /\bn1\b/ })
  t.match(await run(['get', 'k']), { code: 1, stderr: /RINGHOLD_UNAUTHORIZED/ })
  for (const command of ['members', 'stats', 'doctor', 'top', 'ping', 'caches', 'keys']) {
    t.match(
      await run([command]),
      { code: 1, stderr: /RINGHOLD_UNAUTHORIZED: .*no access token.*RINGHOLD_TOKEN/ },
      command,
    )
  }
  t.match(await run(['members', '--token', 'wrong']), {
    stderr: /RINGHOLD_UNAUTHORIZED: .*does not accept this access token/,
  })
  const doctor = () => run(['doctor', '--strict', '--token', token])
  const before = await doctor()
  t.notMatch(before.stdout, /denied/, 'missing and wrong access tokens are not counted')
  t.match(await run(['clear', '--token', token]), { code: 0 })
  t.match(await run(['clear', '--cache', 'stock', '--token', token]), { code: 1, stderr: /RINGHOLD_FORBIDDEN/ })
  await run(['clients', '--token', token])
  t.match(await doctor(), { code: before.code, stdout: /^notice .* denied .*: clear \(1\), list the clients \(1\)$/m })
})

test('doctor shows a notice for a node with an empty access token file, although that node refuses it', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-token-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const start = async (name: string, text: string, seeds: string[]) => {
    const tokens = join(folder, name)
    writeFileSync(tokens, text)
    const secrets = ['a secret of this very test']
    const node = await startNode({ name, port: 0, peerPort: 0, logLevel: 'silent', secrets, tokens, seeds })
    t.teardown(() => endNode(node))
    return node
  }
  const open = await start('open', 'anonymous read publish=a#b stock:none', [])
  const locked = await start('locked', '# no entries yet\n', [open.peerUrl])
  await until(async () => (await fetch(`${locked.clientUrl}/readyz`)).ok, 'the second node is ready', { everyMs: 50 })
  const doctor = (seed: string, ...words: string[]) => called(['doctor', '--seeds', seed, ...words], {})
  const stdout = /notice +locked: the access token file \(RINGHOLD_TOKENS\) is empty.*\n.*ringhold token/
  t.match(await doctor(locked.clientUrl), { code: 1, stdout, stderr: /RINGHOLD_UNAUTHORIZED/ })
  t.match(JSON.parse((await doctor(locked.clientUrl, '--json')).stdout), {
    isHealthy: false,
    findings: [{ code: 'no-access-tokens', level: 'notice', nodes: ['locked'] }],
  })
  const ofOpen = await doctor(open.clientUrl)
  t.match(ofOpen, { code: 4, stdout }, 'the notice also appears if only one member refuses')
  t.match(ofOpen.stdout, /notice +open: the access token file .* "#" inside a word in line 1,/)
})

test('certs --client issues a certificate for client authentication only, and never overwrites the CA', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-tls-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  t.match(await called(['certs', folder, '--client'], {}), { code: 0, stdout: /client\.pem.*client-key\.pem/ })
  t.strictSame(new X509Certificate(readFileSync(join(folder, 'client.pem'))).keyUsage, ['1.3.6.1.5.5.7.3.2'])
  for (const name of ['ca', 'CA', 'ca-key'])
    t.match(await called(['certs', folder, '--client', name], {}), { code: 2, stderr: /would overwrite the CA/ }, name)
})

test('a local fleet uses the TLS files passed to up, and the console and other commands can connect to it', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-tls-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  await makeCertificates(folder, [['n1']])
  const fleet = await startFleet(t, ['--nodes', '2'], {
    RINGHOLD_TLS_CERT: join(folder, 'n1.pem'),
    RINGHOLD_TLS_KEY: join(folder, 'n1-key.pem'),
    RINGHOLD_TLS_CA: join(folder, 'ca.pem'),
    RINGHOLD_TLS_MUTUAL: '1',
  })
  t.match(fleet.node('node-2'), { url: /^https:/, peerUrl: /^https:/ })
  t.match(await fleet.run(['set', 'k', 'v']), { code: 0 })
  t.match(await fleet.call(['get', 'k']), { code: 0, stdout: 'v' })
  t.match(await fleet.call(['members', '--nodes', fleet.node('node-2').url]), { code: 0 })
  const { console } = fleet.events.find(({ event }) => event === 'ready') as unknown as { console: string }
  t.equal((await fetch(new URL('/v1/caches', console))).status, 403, 'a client certificate needs the console key')
  const headers = { [keyHeader]: console.split('key=')[1] as string }
  const caches = await fetch(new URL('/v1/caches', console), { headers })
  t.equal(caches.status, 200)
  const entry = await fetch(new URL('/entries/read', console), {
    method: 'POST',
    headers,
    body: '{"cache":"default","key":"k"}',
  })
  t.match(await entry.json(), { value: 'v' })
  const withoutCertificate = { env: { RINGHOLD_TLS_CA: join(folder, 'ca.pem') } }
  const onPeerPort = await fleet.run(['members', '--nodes', fleet.node('node-1').peerUrl], withoutCertificate)
  t.match(onPeerPort, { code: 1, stderr: /the address is a peer port, or the node requires a client certificate/ })
})
