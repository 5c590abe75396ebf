/** Follows the guide's first steps with the Windows build of Node.js, on a build that was made on Linux. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { FleetRecord } from '#cli/local-fleet/state-folder.js'
import { Ringhold } from '#sdk/index.js'
import { isFree } from '#support/free-ports.ts'
import { requirePrograms } from '#support/programs.ts'
import { patienceMs, until } from '#support/until.ts'
import t, { type Test, test } from '#tap'
import { fleetPorts, type Ran } from '../cli/ringhold.ts'
import { root, Wine } from './wine.ts'

requirePrograms('wine')
const wine = new Wine()
t.teardown(() => wine.close())

const cli = 'cli/bin/ringhold.js'
const timeout = 8 * patienceMs
const keys = Array.from({ length: 5_000 }, (_, at) => `key:${at + 1}`)

function ringhold(command: string): Promise<Ran> {
  return wine.start(cli, command.split(' ')).ended
}

/** Runs `ringhold up` with a data file in the default state directory, and connects a client from the host. */
async function startFleet(t: Test, nodes: number) {
  const { port, peerPort, respPort } = await fleetPorts()
  const ports = `--port ${port} --peer-port ${peerPort} --resp-port ${respPort}`
  const up = wine.start(cli, `up --nodes ${nodes} --data data.gz ${ports}`.split(' '))
  await until(() => /Press Ctrl-C/.test(up.output.stdout) || /^ringhold: /m.test(up.output.stderr), '`up` reports')
  const [, logs] = /^Logs: (.*)\\node-/m.exec(up.output.stdout) ?? []
  if (logs === undefined) throw new Error(up.output.stderr)
  const client = await Ringhold.connect({ nodes: `http://127.0.0.1:${port}`, timeoutMs: patienceMs })
  t.teardown(() => client.destroy())
  return {
    up,
    port,
    recordPath: join(wine.hostPathOf(logs), '../fleet.json'),
    logOf: (node: string) => readFileSync(join(wine.hostPathOf(logs), `${node}.log`), 'utf8'),
    readableKeys: async () => (await client.getMany(keys)).filter((value) => value !== undefined).length,
  }
}

test('all keys stay readable through the guide, a stop and a rolling restart', { timeout }, async (t) => {
  const { up, recordPath, logOf, readableKeys } = await startFleet(t, 5)
  t.match(await (await fetch(/^Console: (.*)/m.exec(up.output.stdout)?.[1] ?? '')).text(), /<title>/)
  const guide = readFileSync(join(root, 'docs/getting-started.md'), 'utf8')
  const [, block = '', prints] = /## Crash a node\n.*?```sh\n(.*?)\n```\n<!-- prints: (.*?) -->/s.exec(guide) ?? []
  let output = ''
  for (const line of [...block.split('\n'), 'ringhold stop node-3', 'ringhold restart']) {
    const command = line.replace(/^ringhold | *#.*/g, '')
    const result = await ringhold(command)
    t.match(result, { code: command === 'members' ? 4 : 0, stdout: /./ }, command)
    t.equal(await readableKeys(), keys.length)
    output += result.stdout
  }
  t.match(output, new RegExp(`${prints} … left`.replaceAll(' … ', '.*'), 's'))
  t.match(await ringhold('kill node-1 --signal SIGSTOP'), { code: 2, stderr: /Windows cannot pause a process/ })
  t.match(await ringhold('up'), { code: 1, stderr: /RINGHOLD_FLEET_RUNNING/ })

  const logged = logOf('node-1').length
  up.pressCtrlC()
  t.match(await up.ended, { code: 0, stderr: /Saved 5,000 entries/ })
  t.match(logOf('node-1').slice(logged), '"stopped"', 'Ctrl-C makes the nodes leave gracefully')
  t.notOk(existsSync(recordPath))
})

test('the next fleet restores the keys, and its node leaves if the launcher is killed', { timeout }, async (t) => {
  const { port, recordPath, logOf, readableKeys } = await startFleet(t, 1)
  t.equal(await readableKeys(), keys.length)
  const { supervisor }: FleetRecord = JSON.parse(readFileSync(recordPath, 'utf8'))
  wine.kill(supervisor)
  await until(async () => logOf('node-1').includes('"stopped"') && (await isFree(port)), 'the node has left')
  t.match(await ringhold('stop node-1'), { code: 1, stderr: /RINGHOLD_NO_LOCAL_FLEET/ })
})

test('the SDK and the testing kit work', { timeout }, async (t) => {
  t.match(await wine.start('test/windows/application.ts').ended, { code: 0, stdout: '1\nwin32\nwin32\n' })
})

test('the first step of npm test says that it needs WSL', { timeout }, async (t) => {
  const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  t.match(await wine.start(scripts.pretest.split(' ')[1]).ended, { code: 1, stderr: /need WSL/ })
})
