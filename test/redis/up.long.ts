/** Runs the redis-cli command that `ringhold up` prints, while other programs occupy the fleet's RESP ports. */
import { once } from 'node:events'
import { createServer } from 'node:net'
import { requirePrograms } from '#support/programs.ts'
import { type Test, test } from '#tap'
import { guidedFleet } from '../cli/local-fleet/guided-fleet.ts'
import { called, fleetPorts } from '../cli/ringhold.ts'

/** Keeps a port in use until the test ends. */
async function occupy(t: Test, port: number): Promise<void> {
  const server = createServer().listen(port, '127.0.0.1')
  t.teardown(() => void server.close())
  await once(server, 'listening')
}

test('the printed redis-cli command works with mutual TLS and access tokens, and on a substitute port', async (t) => {
  requirePrograms('curl', 'redis-cli')
  const ports = await fleetPorts()
  const { respPort } = ports
  await occupy(t, respPort)
  const extra = 'unset RINGHOLD_TLS_CA; export RINGHOLD_TLS_MUTUAL=yes'
  const { env, output, paste, stop } = await guidedFleet(t, ports, extra)
  t.match(output(), new RegExp(`Redis protocol: ports (?!${respPort})\\d+, ${respPort + 1}\n`))
  const [put, , redis] = output().match(/^ {2}.*(curl|redis-cli) .*$/gm) ?? []
  t.match(await paste(put), /201 Created/)
  t.equal(await paste(redis), 'Hello\n')

  t.match(await called(['stop', '2'], env), { code: 0 })
  await occupy(t, respPort + 1)
  const started = await called(['start', '2'], env)
  t.match(started, { code: 0, stderr: `Port ${respPort + 1} is in use` })
  const moved = /on port (\d+)/.exec(started.stderr)?.[1]
  t.equal(await paste(redis?.replace(/-p \d+/, `-p ${moved}`)), 'Hello\n')
  await stop()
  t.notMatch(output(), /exited/)
})
