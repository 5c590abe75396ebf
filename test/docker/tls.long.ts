/** Starts Compose with TLS and access tokens, using the commands in docs/deploy.md. */
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:tls'
import { Ringhold } from '#sdk/index.js'
import { freePorts } from '#support/free-ports.ts'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { statusWithoutSecret } from '../node/peers/without-secret.ts'
import { Compose, docker, ports, redisReplies, requireFreePorts, respPorts, services } from './compose.ts'
import { commandsOf, Shell } from './manual.ts'

const [start = '', use = ''] = commandsOf('deploy.md', 'Compose with TLS and access tokens')
const keys = Array.from({ length: 100 }, (_, index) => `key:${index}`)

test('the documented commands start five containers with TLS and access tokens', async (t) => {
  await requireFreePorts()
  const [consolePort] = await freePorts(1)
  const compose = new Compose(`ringhold-test-${process.pid}`)
  const shell = new Shell({ COMPOSE_PROJECT_NAME: compose.project, CONSOLE_PORT: String(consolePort) })
  t.teardown(async () => {
    await compose.run('down', '--volumes', '--remove-orphans', '--timeout', '1')
    shell.remove()
  })
  // The shell's folder has no source code to build from, and this machine may have `docker-compose` only.
  await compose.run('build')
  await shell.run(`docker() { shift; command ${compose.command.join(' ')} "$@"; }`)

  await shell.run(start)
  await t.resolves(compose.healthy(), 'all containers are healthy')
  if (!t.passing()) return t.comment(await compose.run('logs', '--tail', '5'))
  const ca = shell.read('secrets/ca.pem')
  const token = await shell.run('echo "$RINGHOLD_TOKEN"')
  const nodes = `https://127.0.0.1:${ports[0]}`

  await t.test('curl and the CLI reach the fleet', async (t) => {
    const [curl, , cli] = use.split('\n')
    const namesAll = (output: string) => services.every((service) => output.includes(service))
    await until(async () => namesAll(await shell.run(curl)), 'the topology lists all nodes', { everyMs: 250 })
    await t.resolves(until(async () => namesAll(await shell.run(cli)), 'the CLI lists all nodes'))
  })

  await t.test('the SDK needs TLS and an access token', async (t) => {
    await t.rejects(Ringhold.connect({ nodes, tls: { ca }, connectTimeoutMs: patienceMs }), {
      code: 'RINGHOLD_UNAUTHORIZED',
    })
    t.equal((await fetch(`http://127.0.0.1:${ports[0]}/v1/topology`)).status, 400)
    const cache = await Ringhold.connect({
      nodes,
      token,
      tls: { ca },
      timeoutMs: patienceMs,
      connectTimeoutMs: patienceMs,
    })
    t.teardown(() => cache.close())
    await cache.setMany(keys.map((key) => [key, key] as const))
    t.strictSame(await cache.getMany(keys), keys)
  })

  await t.test('a Redis client uses TLS, and the access token as its password', async (t) => {
    const socket = connect({ host: '127.0.0.1', port: respPorts[0], ca })
    const replies = await redisReplies(socket, 'GET key:7', `AUTH ${token}`, 'GET key:7')
    t.match(replies, /^-NOAUTH .*\r\n\+OK\r\n\$5\r\nkey:7\r\n/)
  })

  await t.test('a peer without the secret is refused, even with the certificate of the nodes', async (t) => {
    const [cert, key] = ['ringhold.pem', 'ringhold-key.pem'].map((name) => shell.read(`secrets/${name}`))
    const url = `https://${await compose.address('node-1')}:7101`
    t.equal(await statusWithoutSecret(url, { ca, cert, key, servername: 'node-1' }), 401)
  })

  await t.test('the console reaches the fleet', async (t) => {
    const [, address, key = ''] = /Console: (\S+)\/#key=(\S+)/.exec(await compose.run('logs', 'console')) ?? []
    const body = JSON.stringify({ commands: [{ type: 'get', key: keys[7] }] })
    const headers = { 'ringhold-console-key': key }
    const reply = await fetch(`${address}/v1/caches/default/batch`, { method: 'POST', headers, body })
    t.equal(reply.status, 200)
    t.match(await reply.text(), keys[7])
  })

  await t.test('a renewed certificate and a new access token take effect without a restart', async (t) => {
    const ids = await Promise.all(services.map((service) => compose.id(service)))
    const startTimes = () => docker('inspect', '--format', '{{.State.StartedAt}}', ...ids)
    const before = { startTimes: await startTimes(), serial: await serialAt(ports[0] as number, ca) }
    await shell.run(start.split('\n').slice(0, 2).join('\n'))
    const { serialNumber } = new X509Certificate(shell.read('secrets/ringhold.pem'))
    t.not(serialNumber, before.serial)
    const added = await shell.run('ringhold token shop read --file secrets/tokens')
    for (const port of ports) {
      await until(async () => (await serialAt(port, ca)) === serialNumber, `port ${port} has it`, { everyMs: 250 })
      const curl = `curl --fail --cacert secrets/ca.pem -H 'authorization: Bearer ${added}' https://127.0.0.1:${port}`
      await until(() => shell.run(`${curl}/v1/stats`), `port ${port} accepts the access token`, { everyMs: 250 })
    }
    t.equal(await startTimes(), before.startTimes)
  })
})

/** Returns the serial number of the certificate that a port presents. */
async function serialAt(port: number, ca: string): Promise<string> {
  const socket = connect({ host: '127.0.0.1', port, ca })
  await once(socket, 'secureConnect')
  const { serialNumber } = socket.getPeerCertificate()
  socket.destroy()
  return serialNumber
}
