/** Tests `ringhold up --data` with real processes. */
import { once } from 'node:events'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { keysIn } from '../backup/backup-fleet.ts'
import { called, FleetUnderTest, fleetPorts, startFleet, stateFolder } from '../ringhold.ts'

async function stop({ up }: FleetUnderTest, signal: NodeJS.Signals): Promise<number | null> {
  up.kill(signal)
  return (await once(up, 'exit'))[0]
}

test('up --data keeps entries across a restart, and uses a file only once', async (t) => {
  const folder = stateFolder(t)
  const file = join(folder, 'dev.jsonl.gz')
  // RINGHOLD_NODES names another fleet, which `up` must neither save nor restore into.
  const start = () => startFleet(t, ['--nodes', '1', '--no-console', '--data', file], { RINGHOLD_NODES: 'not a URL' })

  const first = await start()
  await first.call(['set', 'greeting', 'Hello', '--cache', 'notes'])
  // Ctrl-C also ends a program that reads the output, such as `tee`.
  first.up.stdout?.destroy()
  t.equal(await stop(first, 'SIGINT'), 0)
  t.strictSame(readdirSync(folder), ['dev.jsonl.gz'])

  const second = await start()
  t.match(second.events, [{ event: 'starting' }, { event: 'restored', restored: 1 }, { event: 'ready' }])
  t.match(await second.json(['get', 'greeting', '--cache', 'notes']), { text: 'Hello' })
  t.strictSame(readdirSync(folder), ['dev.jsonl.gz.restored'])
  await stop(second, 'SIGKILL')

  const third = await start()
  t.match(third.events[1], { event: 'empty', unused: /dev\.jsonl\.gz\.restored$/ })
  t.match(await third.call(['get', 'greeting', '--cache', 'notes']), { code: 3 })
})

test('up --data saves when every process is signalled, and a signal to one node makes that node leave', async (t) => {
  const file = join(stateFolder(t), 'dev.jsonl.gz')
  const fleet = await startFleet(t, ['--nodes', '2', '--no-console', '--data', file])
  await fleet.call(['fill', '200', '--timeout', '1m'])

  // SIGHUP is not held like a stop signal, which would end the hold of the signals below.
  const log = join(fleet.folder, 'logs', 'node-1.log')
  process.kill(fleet.node('node-1').pid as number, 'SIGHUP')
  await until(() => readFileSync(log, 'utf8').includes('checking the watched files'), 'the node checks its files')

  process.kill(fleet.node('node-2').pid as number, 'SIGTERM')
  await fleet.until('restarted')
  t.match(fleet.events.at(-2), { event: 'died', node: 'node-2', exit: { code: 0 } })
  t.match(await fleet.call(['wait', '2']), { code: 0 })
  t.match(await fleet.json(['stop', '1']), { seenAs: 'left' })

  // systemd follows SIGTERM with SIGHUP when it ends a login session. The nodes come first here.
  const [pid] = fleet.pids as [number]
  for (const signal of ['SIGTERM', 'SIGHUP']) process.kill(pid, signal)
  await until(async () => (await fetch(`${fleet.node('node-2').url}/livez`)).ok, 'the node has seen its signals')
  fleet.up.kill('SIGTERM')
  t.equal(await stop(fleet, 'SIGHUP'), 0)
  t.equal(keysIn(file).length, 200)
})

test('up --data saves again when it is stopped right after the restore', async (t) => {
  const file = join(stateFolder(t), 'dev.jsonl.gz')
  const words = ['--no-console', '--no-resp', '--data', file]
  const first = await startFleet(t, ['--nodes', '1', ...words])
  await first.call(['fill', '20'])
  await stop(first, 'SIGINT')

  const { port, peerPort } = await fleetPorts()
  const ports = ['--port', `${port}`, '--peer-port', `${peerPort}`]
  const second = new FleetUnderTest(stateFolder(t), ['--nodes', '3', ...ports, ...words])
  t.teardown(() => second.end())
  await second.until('restored')
  t.equal(await stop(second, 'SIGINT'), 0)
  t.equal(keysIn(file).length, 20)
})

test('up --data fails before it starts a node if the file is unusable', async (t) => {
  const folder = stateFolder(t)
  const file = join(folder, 'notes.txt')
  writeFileSync(file, 'my notes\n')
  const up = (path: string) => called(['up', '--data', path], { RINGHOLD_STATE_DIR: join(folder, 'state') })
  t.match(await up(file), { code: 1, stderr: /^ringhold: RINGHOLD_BAD_BACKUP/ })
  t.match(await up(join(folder, 'absent/data')), { code: 1, stderr: /^ringhold: RINGHOLD_FILE_FAILED/ })
  t.strictSame([readdirSync(folder), readFileSync(file, 'utf8')], [['notes.txt'], 'my notes\n'])
})
