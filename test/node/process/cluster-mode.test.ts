/** Runs nodes as the workers of `node:cluster`, as a process manager's cluster mode does. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { freePorts } from '#support/free-ports.ts'
import { startProcess } from '#support/node-process.ts'
import { until } from '#support/until.ts'
import { test } from '#tap'

const main = createRequire(import.meta.url).resolve('@ringhold/cache-node/main')

test('a worker exits with advice if another one has any of its ports, and workers with own ports run', async (t) => {
  const variables = ['RINGHOLD_PEER_PORT', 'RINGHOLD_PORT', 'RINGHOLD_RESP_PORT']
  const ports = await freePorts(3)
  const fixed = Object.fromEntries(variables.map((name, at) => [name, ports[at]]))
  const free = Object.fromEntries(variables.map((name) => [name, 0]))
  const later = [...variables.map((name) => ({ ...free, [name]: fixed[name] })), free]
  const primary = `
    import cluster from 'node:cluster'
    cluster.setupPrimary({ exec: ${JSON.stringify(main)}, execArgv: [] })
    cluster.on('exit', (_, code) => console.log('exit code', code))
    cluster.fork(${JSON.stringify(fixed)})
    process.on('SIGUSR2', () => ${JSON.stringify(later)}.forEach((env) => cluster.fork(env)))`
  const program = join(t.testdir({ 'primary.mjs': primary }), 'primary.mjs')
  const manager = startProcess(t, { program, env: { RINGHOLD_JOIN_TIMEOUT_MS: '0' } })
  await manager.ready()
  manager.signal('SIGUSR2')
  const outcomes = () => manager.stdout.match(/exit code \d|"msg":"ready"/g) ?? []
  await until(() => outcomes().length === 5, 'every worker is ready or has exited')
  t.strictSame(outcomes().sort(), [...Array(2).fill('"msg":"ready"'), ...Array(3).fill('exit code 1')])
  for (const name of variables)
    t.match(manager.stderr, new RegExp(`PORT_IN_USE: ${name}: port ${fixed[name]} .* cluster mode.* RINGHOLD_SEEDS`))
})
