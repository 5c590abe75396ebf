import { ChildProcess } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { planFleet } from '#cli/local-fleet/node-plan.js'
import { isAlive } from '#cli/local-fleet/state-folder.js'
import type { NodeEvent } from '#cli/local-fleet/supervised-node.js'
import { Supervisor } from '#cli/local-fleet/supervisor.js'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { stateFolder } from '../ringhold.ts'

const entry = fileURLToPath(new URL('./idle-node.ts', import.meta.url))
// The fake nodes never listen on these ports, so the ports do not have to be free.
const range = { port: 20_001, peerPort: 20_101 }

function superviseIdleNodes(t: Test, { nodes = 2, env = {} }: { nodes?: number; env?: NodeJS.ProcessEnv } = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-test-'))
  const events: NodeEvent[] = []
  const logPathOf = (node: string) => join(folder, `${node}.log`)
  const settings = { fleet: 'test', env: { ...process.env, RINGHOLD_STATE_DIR: folder, ...env } }
  const supervisor = new Supervisor({
    entry,
    settings,
    range,
    logPathOf,
    onEvent: (event) => events.push(event),
    onChange: () => undefined,
  })
  t.teardown(async () => {
    supervisor.killAll()
    await supervisor.close()
    rmSync(folder, { recursive: true, force: true })
  })
  supervisor.startAll(planFleet(nodes, range))
  const pidOf = (name: string) => supervisor.nodes.find((node) => node.name === name)?.pid
  return { supervisor, events, pidOf, logOf: (node: string) => readFileSync(logPathOf(node), 'utf8') }
}

test('a node that is killed from outside is restarted, and both events are reported', async (t) => {
  const { events, pidOf } = superviseIdleNodes(t)
  const before = pidOf('node-2') as number
  process.kill(before, 'SIGKILL')
  await until(() => events.some(({ event }) => event === 'restarted'), 'the restart')
  t.match(events, [
    { event: 'died', node: 'node-2', exit: { signal: 'SIGKILL' }, restartInMs: 250 },
    { event: 'restarted', node: 'node-2' },
  ])
  t.not(pidOf('node-2'), before)
  t.ok(isAlive(pidOf('node-2') as number))
})

test('a node that is killed on purpose stays down until it is started', async (t) => {
  const { supervisor, events, pidOf } = superviseIdleNodes(t)
  const before = pidOf('node-2') as number
  const change = await supervisor.kill('2', 'SIGKILL')
  t.match(change, { changed: true, node: { name: 'node-2', phase: 'stopped', pid: undefined } })
  t.notOk(isAlive(before))
  t.match(await supervisor.kill('2', 'SIGKILL'), { changed: false }, 'a second time changes nothing')
  t.match(await supervisor.start('node-2'), { changed: true, node: { phase: 'running' } })
  t.match(await supervisor.start('node-2'), { changed: false })
  t.ok(isAlive(pidOf('node-2') as number))
  t.same(events, [])
})

test('a frozen node stays frozen until start resumes it', async (t) => {
  const { supervisor, pidOf } = superviseIdleNodes(t)
  const before = pidOf('node-1')
  t.match(await supervisor.kill('1', 'SIGSTOP'), { changed: true, node: { phase: 'frozen' } })
  t.match(await supervisor.start('1'), { changed: true, node: { phase: 'running' } })
  t.equal(pidOf('node-1'), before)
})

test('a node with an invalid configuration fails immediately, and the event includes its last log lines', async (t) => {
  const { events, supervisor } = superviseIdleNodes(t, { nodes: 1, env: { IDLE_NODE_EXIT_CODE: '2' } })
  await until(() => events.length > 0, 'the failure')
  t.match(events, [{ event: 'failed', node: 'node-1', exit: { code: 2 }, log: [/^node-1 runs with/] }])
  t.match(supervisor.nodes, [{ phase: 'failed' }])
})

test("a node receives its own configuration and none of the CLI's variables", async (t) => {
  const { logOf } = superviseIdleNodes(t, { nodes: 1, env: { RINGHOLD_LOG_LEVEL: 'debug', RINGHOLD_NODES: 'x' } })
  await until(() => logOf('node-1').includes('\n'), 'the log')
  const names = ['FLEET', 'HOST', 'JOIN_TIMEOUT_MS', 'LOG_LEVEL', 'MACHINE', 'NAME', 'PEER_PORT', 'PORT', 'SEEDS'].map(
    (name) => `RINGHOLD_${name}`,
  )
  t.equal(logOf('node-1').trim(), `node-1 runs with ${names.join()}`)
})

test('close stops every node, including frozen ones', async (t) => {
  const { supervisor, pidOf } = superviseIdleNodes(t, { nodes: 3 })
  const pids = ['node-1', 'node-2', 'node-3'].map((name) => pidOf(name) as number)
  await supervisor.kill('3', 'SIGSTOP')
  await supervisor.close()
  t.same(pids.map(isAlive), [false, false, false])
})

test('an added node gets the next name, and duplicate or unknown names are rejected', async (t) => {
  const { supervisor } = superviseIdleNodes(t)
  t.match(await supervisor.add(undefined), { node: { name: 'node-3', url: 'http://127.0.0.1:20003' } })
  await t.rejects(supervisor.add('node-1'), { code: 'RINGHOLD_BAD_OPTION' })
  await t.rejects(supervisor.kill('node-9', 'SIGKILL'), { code: 'RINGHOLD_NODE_UNKNOWN' })
})

test('no node starts with another groupByHashTag than the live ones, but it can change once all are down', async (t) => {
  const file = join(stateFolder(t), 'caches.json')
  const group = (...caches: string[]) =>
    writeFileSync(file, JSON.stringify(Object.fromEntries(caches.map((name) => [name, { groupByHashTag: true }]))))
  const refusal = (cache: string) => ({ code: 'RINGHOLD_BAD_OPTION', message: ` in ${cache}.groupByHashTag.` })
  group('a', 'b')
  const { supervisor } = superviseIdleNodes(t, { env: { RINGHOLD_CACHES: file } })
  await supervisor.kill('2', 'SIGKILL')
  await supervisor.kill('1', 'SIGSTOP')
  group('a')
  await t.rejects(supervisor.start('2'), refusal('b'))
  await t.rejects(supervisor.add(undefined), refusal('b'))
  t.match(await supervisor.start('1'), { changed: true }, 'a frozen node resumes with its own settings')
  group('b', 'a')
  t.match(await supervisor.start('2'), { changed: true })

  for (const node of ['1', '2']) await supervisor.kill(node, 'SIGKILL')
  group('c')
  t.match(await supervisor.start('2'), { changed: true })
  group()
  await t.rejects(supervisor.start('1'), refusal('c'))
  t.match(supervisor.nodes, [{ phase: 'stopped' }, { phase: 'running' }])
})

test('on Windows, a node stops without a signal, and a signal without an equivalent changes nothing', async (t) => {
  const { supervisor } = superviseIdleNodes(t, { nodes: 1 })
  t.intercept(process, 'platform', { value: 'win32' })
  const signals = t.capture(ChildProcess.prototype, 'kill', ChildProcess.prototype.kill)
  for (const signal of ['SIGSTOP', 'SIGQUIT', 'SIGABRT'] as const)
    await t.rejects(supervisor.kill('1', signal), { code: 'RINGHOLD_BAD_OPTION', message: /Windows cannot/ })
  t.match(supervisor.nodes, [{ phase: 'running' }])
  t.equal((await supervisor.kill('1', 'SIGTERM')).node.pid, undefined)
  t.equal(signals().length, 0)
})

test('a node starts although its large log cannot be rotated, and a later start rotates it', async (t) => {
  const { supervisor } = superviseIdleNodes(t, { nodes: 1 })
  const { log } = (await supervisor.kill('1', 'SIGKILL')).node
  const bytes = 10 * 2 ** 20 + 1
  truncateSync(log, bytes)
  mkdirSync(`${log}.1`)
  t.match(await supervisor.start('1'), { node: { phase: 'running' } })
  await supervisor.kill('1', 'SIGKILL')
  rmSync(`${log}.1`, { recursive: true })
  await supervisor.start('1')
  t.ok(statSync(`${log}.1`).size >= bytes)
})
