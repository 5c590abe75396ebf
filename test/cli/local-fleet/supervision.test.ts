import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { tryThis } from '#cli/local-fleet/example-commands.js'
import { isFree } from '#cli/local-fleet/port-check.js'
import { isAlive } from '#cli/local-fleet/state-folder.js'
import { requirePrograms } from '#support/programs.ts'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { called, FleetUnderTest, fleetPorts, type NodeUnderTest, startFleet, stateFolder } from '../ringhold.ts'
import { pathWithNpx } from './guided-fleet.ts'

test('up supervises its nodes', async (t) => {
  const fleet = await startFleet(t, ['--nodes', '3'])
  /** The fleet that takes over the directory of the first. */
  let next = fleet
  t.teardown(() => next.end())

  await t.test('the example commands that up prints work unchanged', async (t) => {
    const lines = tryThis(fleet.nodes, { RINGHOLD_STATE_DIR: fleet.folder })
    t.equal(lines.length, 4)
    // Starting npm takes longer than a command, so only this line goes through the real `npx`.
    t.match(await shell(t, 'npx @ringhold/cli --version', process.env.PATH), /^\d+\.\d+\.\d+\n$/)
    const expected = [
      /201 Created/,
      /200 OK[\s\S]*Hello$/,
      /5,000 entries stored[\s\S]*total +5,001/,
      /all 2 remaining nodes reported it as dead[\s\S]*Started node-2 .* reported it as alive/,
    ]
    requirePrograms('curl')
    for (const [at, line] of lines.entries())
      t.match((await shell(t, line)).replaceAll('\r', ''), expected[at] as RegExp, line)
  })

  await t.test('without --json, up prints data on stdout and messages on stderr', async (t) => {
    const { port, peerPort } = await fleetPorts()
    const bin = fileURLToPath(new URL('../../../cli/bin/ringhold.js', import.meta.url))
    const folder = join(fleet.folder, 'second')
    const words = [
      'up',
      '--nodes',
      '2',
      '--port',
      `${port}`,
      '--peer-port',
      `${peerPort}`,
      '--fleet',
      'second',
      '--log-dir',
      join(fleet.folder, 'elsewhere'),
    ]
    const up = spawn(process.execPath, [bin, ...words], { env: { ...process.env, RINGHOLD_STATE_DIR: folder } })
    t.teardown(() => up.kill('SIGKILL'))
    const output = { stdout: '', stderr: '' }
    up.stdout.on('data', (chunk) => {
      output.stdout += chunk
    })
    up.stderr.on('data', (chunk) => {
      output.stderr += chunk
    })
    await until(() => output.stdout.includes('Press Ctrl-C to stop all nodes.'), 'the end of the text')
    t.match(
      output.stdout,
      /^\nFleet "second" is ready after [\d.]+ s, with 2 nodes and ring checksum [0-9a-f]{16}\.\n\nNODE +STATUS +CLIENT URL/,
    )
    t.match(
      output.stdout,
      new RegExp(`node-2 +alive +http://127.0.0.1:${port + 1} +http://127.0.0.1:${peerPort + 1} +\\d+ +[\\d,]+\n`),
    )
    t.match(output.stdout, `Logs: ${join(fleet.folder, 'elsewhere')}/node-*.log\n`)
    t.ok(existsSync(join(fleet.folder, 'elsewhere', 'node-2.log')))
    const { nodes } = JSON.parse(readFileSync(join(folder, 'fleet.json'), 'utf8')) as { nodes: NodeUnderTest[] }
    process.kill(nodes[1]?.pid as number, 'SIGKILL')
    await until(() => output.stderr.includes('node-2 restarted'), 'the restart')
    up.kill('SIGTERM')
    await once(up, 'close')
    t.match(output.stderr.replace(/pid \d+/, 'pid N').split('\n'), [
      'Starting 2 nodes in fleet "second" …',
      'node-2 exited unexpectedly (SIGKILL); restarting it in 250 ms',
      'node-2 restarted (pid N)',
      'Stopping all nodes … (press Ctrl-C again to kill them)',
      'All nodes stopped.',
      '',
    ])
    t.match(await called(['members'], { RINGHOLD_STATE_DIR: folder, RINGHOLD_NODES: `127.0.0.1:${port}` }), {
      code: 1,
    })
  })

  await t.test(
    'nodes exit when their supervisor is killed, and a new supervisor reuses the directory and the ports',
    async (t) => {
      const pids = fleet.pids
      const port = Number(new URL(fleet.node('node-1').url).port)
      const peerPort = Number(new URL(fleet.node('node-1').peerUrl).port)
      fleet.up.kill('SIGKILL')
      await once(fleet.up, 'exit')
      t.match(await fleet.call(['kill', '1']), { code: 1, stderr: /RINGHOLD_NO_LOCAL_FLEET/ })
      const words = ['--nodes', '2', '--port', `${port}`, '--peer-port', `${peerPort}`]
      // A supervisor that waited for this leave timeout would make the next test hang.
      next = new FleetUnderTest(fleet.folder, words, { RINGHOLD_LEAVE_TIMEOUT_MS: '600000' })
      await until(() => !pids.some(isAlive), 'the end of the nodes')
      await next.until('ready')
      t.match(await next.json(['members']), { agree: true, members: { length: 2 } })
    },
  )

  await t.test('a second Ctrl-C kills nodes that do not stop gracefully', async (t) => {
    const { pid, url } = next.node('node-1')
    process.kill(pid as number, 'SIGSTOP')
    next.up.kill('SIGINT')
    await next.until('stopping')
    const again = setInterval(() => next.up.kill('SIGINT'), 100)
    t.teardown(() => clearInterval(again))
    await once(next.up, 'exit')
    t.notOk(isAlive(pid as number))
    t.ok(await isFree(Number(new URL(url).port)))
  })
})

test('Ctrl-C during startup stops all nodes', async (t) => {
  const { port, peerPort } = await fleetPorts()
  const fleet = new FleetUnderTest(stateFolder(t), ['--nodes', '2', '--port', `${port}`, '--peer-port', `${peerPort}`])
  t.teardown(() => fleet.end())
  await fleet.until('starting')
  await until(
    () => existsSync(join(fleet.folder, 'fleet.json')) && fleet.pids.length === 2,
    'fleet.json lists both nodes',
  )
  const pids = fleet.pids
  fleet.up.kill('SIGINT')
  const [code] = await once(fleet.up, 'exit')
  t.match({ code, stderr: fleet.stderr }, { code: 0, stderr: '' })
  t.equal(pids.length, 2)
  t.same(
    pids.map(isAlive),
    pids.map(() => false),
  )
  t.notOk(fleet.has('ready'))
})

/** Runs a shell command in the repository root, as a user who pastes it would, and returns its stdout. */
async function shell(t: Test, line: string, path = pathWithNpx(t)): Promise<string> {
  const child = spawn('sh', ['-c', line], {
    cwd: fileURLToPath(new URL('../../..', import.meta.url)),
    env: { ...process.env, PATH: path },
  })
  t.teardown(() => child.kill('SIGKILL'))
  let text = ''
  child.stdout.on('data', (chunk) => {
    text += chunk
  })
  await once(child, 'close')
  return text
}
