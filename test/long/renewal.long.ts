/** Renews every certificate of a running fleet and of its clients twice, while applications use the fleet. */
import { execFileSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { Ringhold } from '@ringhold/sdk'
import { issue } from '#support/certificate-chain.ts'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { stateFolder } from '../cli/ringhold.ts'
import { Application } from '../end-to-end/application.ts'
import { RollingFleet } from '../end-to-end/rolling-fleet.ts'

const entries = Array.from({ length: 500 }, (_, at) => [`key-${at}`, { at }] as const)
/** The test does not measure latency, and cores may be shared. */
const timeoutMs = 30_000
/** The lifetime of the first certificates. The fleet must form within it. */
const firstLifeMs = 45_000
const dayMs = 86_400_000

/** Only `openssl ca` can issue a certificate for less than a day. */
const authorityConfig = `[ca]
default_ca = own
[own]
database = index
new_certs_dir = .
certificate = ca.pem
private_key = ca.key
rand_serial = yes
default_md = sha256
unique_subject = no
policy = any
[any]
commonName = supplied
[node]
subjectAltName = IP:127.0.0.1
[shop]
extendedKeyUsage = clientAuth
`

test('a secured fleet and its clients outlive their first certificates, with no lost data or failed calls', async (t) => {
  const folder = stateFolder(t)
  const read = (name: string) => readFileSync(join(folder, name))
  const openssl = (line: string) => execFileSync('openssl', line.split(' '), { cwd: folder, stdio: 'pipe' })
  issue(folder, 'ca', 'ca')
  writeFileSync(join(folder, 'index'), '')
  writeFileSync(join(folder, 'ca.cnf'), authorityConfig)
  // It overwrites the files in place and one after the other, as a simple renewal script does.
  const issueAll = (untilMs: number) => {
    const end = `${new Date(untilMs).toISOString().replace(/\D/g, '').slice(0, 14)}Z`
    for (const name of ['node', 'shop']) {
      openssl(
        `req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ${name}.key -subj /CN=${name} -out csr`,
      )
      openssl(`ca -batch -notext -config ca.cnf -extensions ${name} -enddate ${end} -in csr -out ${name}.pem`)
    }
  }
  const filesOf = (name: string) => ({
    RINGHOLD_TLS_CA: join(folder, 'ca.pem'),
    RINGHOLD_TLS_CERT: join(folder, `${name}.pem`),
    RINGHOLD_TLS_KEY: join(folder, `${name}.key`),
  })
  const tls = () => ({ ca: read('ca.pem'), cert: read('shop.pem'), key: read('shop.key') })
  const servedAt = async (url: string) => {
    const socket = connect({ host: '127.0.0.1', port: Number(new URL(url).port), ...tls() })
    await once(socket, 'secureConnect')
    const { fingerprint256 } = socket.getPeerCertificate()
    socket.destroy()
    return fingerprint256
  }

  const expiryMs = Date.now() + firstLifeMs
  issueAll(expiryMs)
  const env = { ...filesOf('node'), RINGHOLD_TLS_MUTUAL: '1', RINGHOLD_SECRET: 'the-secret-of-the-secured-fleet' }
  const fleet = await RollingFleet.start(t, { env }, tls)
  await fleet.whole()
  t.intercept(process, 'env', { value: { ...process.env, ...filesOf('shop'), RINGHOLD_NODES: fleet.urls.join() } })
  await using streaming = Ringhold.fromEnv({ timeoutMs, connectTimeoutMs: timeoutMs })
  await using posting = Ringhold.fromEnv({ timeoutMs, connectTimeoutMs: timeoutMs, transport: 'post' })
  const messages: unknown[] = []
  await streaming.subscribe('news', ({ value }) => void messages.push(value))
  await streaming.setMany(entries)
  const applications = [new Application(streaming, 'streaming', entries), new Application(posting, 'posting', entries)]
  t.teardown(() => Promise.all(applications.map((application) => application.stop())))

  const renew = async (days: number) => {
    issueAll(Date.now() + days * dayMs)
    for (const node of fleet.nodes) node.signal('SIGHUP')
    const { fingerprint256 } = new X509Certificate(read('node.pem'))
    for (const url of fleet.urls)
      await until(async () => (await servedAt(url)) === fingerprint256, `${url} serves the new certificate`)
    await fleet.whole()
  }
  await renew(1)
  await until(() => Date.now() > expiryMs + 1_000, 'the first certificates have expired', { everyMs: 200 })
  await renew(2)
  t.ok(
    fleet.nodes.every(({ isRunning }) => isRunning),
    'no node has stopped',
  )
  for (const at of fleet.urls.keys()) await fleet.replace(at, { env })

  for (const application of applications) {
    await application.stop()
    t.strictSame(application.faults, [], `${application.calls} calls`)
  }
  for (const client of [streaming, posting])
    t.strictSame(
      await client.getMany(entries.map(([key]) => key)),
      entries.map(([, value]) => value),
    )
  const isDelivered = async () => {
    await posting.publish('news', 'renewed')
    return messages.includes('renewed')
  }
  await until(isDelivered, 'the subscription has reconnected', { everyMs: 200 })
})
