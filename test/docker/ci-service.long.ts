/** Runs the image as the service of a CI job, with the ports and variables in docs/deploy.md. */
import { createConnection } from 'node:net'
import { parse } from 'yaml'
import { Ringhold } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { Compose, docker, ports, redisReplies, requireFreePorts, respPorts } from './compose.ts'
import { blocksOf } from './manual.ts'

const [workflow = ''] = blocksOf('deploy.md', 'A service in a CI job', 'yaml')
const service = parse(workflow).services.ringhold

test('the documented service becomes healthy, and serves the SDK and Redis clients without credentials', async (t) => {
  await requireFreePorts()
  await new Compose(`ringhold-test-${process.pid}`).run('build')
  const published = service.ports.map((port) => `--publish=${port}`)
  const variables = Object.entries(service.env).map(([name, value]) => `--env=${name}=${value}`)
  const id = await docker('run', '--detach', ...published, ...variables, 'ringhold-node')
  t.teardown(() => docker('rm', '--force', id))
  const health = () => docker('inspect', '--format', '{{.State.Health.Status}}', id)
  await until(async () => (await health()) === 'healthy', 'the node is healthy', { everyMs: 250 })

  const nodes = `http://127.0.0.1:${ports[0]}`
  const client = await Ringhold.connect({ nodes, timeoutMs: patienceMs, connectTimeoutMs: patienceMs })
  t.teardown(() => client.close())
  await client.set('greeting', 'hello')
  const replies = await redisReplies(createConnection(respPorts[0], '127.0.0.1'), 'AUTH default ""', 'GET greeting')
  t.equal(replies, '+OK\r\n$5\r\nhello\r\n+OK\r\n')
})
