import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { isAlive } from '#cli/local-fleet/state-folder.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { type FleetUnderTest, startFleet } from '../ringhold.ts'

interface Members {
  readonly agree: boolean
  readonly members: { readonly name: string; readonly status: string }[]
}

async function statusOf(fleet: FleetUnderTest, name: string): Promise<string | undefined> {
  const { members } = await fleet.json<Members>(['members'], [0, 4])
  return members.find((member) => member.name === name)?.status
}

test('nodes stop and start on command, and restart automatically after a crash', async (t) => {
  const fleet = await startFleet(t, ['--nodes', '3'])
  const probeOf = async (name: string) => (await fetch(`${fleet.node(name).url}/readyz`)).status
  t.strictSame(await Promise.all(['node-1', 'node-2', 'node-3'].map(probeOf)), [200, 200, 200])
  const agreement = () =>
    until(async () => (await fleet.call(['members'])).code === 0, 'all three nodes agree', { everyMs: 200 })

  await t.test('a node that is killed from outside is restarted', async (t) => {
    const { pid } = fleet.node('node-2')
    process.kill(pid as number, 'SIGKILL')
    await fleet.until('restarted')
    t.match(fleet.events, [
      {},
      {},
      { event: 'died', node: 'node-2', exit: { signal: 'SIGKILL' } },
      { event: 'restarted' },
    ])
    await agreement()
    t.not(fleet.node('node-2').pid, pid)
  })

  await t.test('a killed node stays down, and the other nodes report it as dead', async (t) => {
    const killed = await fleet.json<{ ms: number }>(['kill', '2'])
    t.match(killed, { node: 'node-2', signal: 'SIGKILL', changed: true, seen: true, seenAs: 'dead', survivors: 2 })
    t.comment(`seen by both survivors after ${killed.ms} ms`)
    t.match(fleet.node('node-2'), { phase: 'stopped', pid: undefined })
    t.equal(await statusOf(fleet, 'node-2'), 'dead')
    t.match(await fleet.run(['members']), { code: 4, stdout: /node-2 +dead.*connection refused/ })
    t.match(await fleet.call(['stats']), { code: 4, stdout: /node-2 +dead( +-){7}\n/ })
    t.match(await fleet.call(['ring']), { code: 4 })
    t.match(await fleet.json(['kill', 'node-2']), { changed: false })
    t.equal(fleet.events.filter(({ event }) => event === 'died').length, 1, 'no restart was tried')
  })

  await t.test('start restarts a node, and reports if it is already running', async (t) => {
    t.match(await fleet.call(['start', '2']), {
      code: 0,
      stdout: /^Started node-2 at http.*; 3 nodes reported it as alive, and it was ready after .* s\.\n$/,
    })
    t.equal((await fleet.call(['members'])).code, 0)
    t.match(await fleet.call(['start', '2']), { code: 0, stdout: '', stderr: /already running/ })
  })

  await t.test('stop makes a node leave gracefully, without degrading the fleet', async (t) => {
    const left = await fleet.json<{ ms: number }>(['stop', 'node-3'])
    t.match(left, { node: 'node-3', signal: 'SIGTERM', seenAs: 'left', survivors: 2 })
    t.comment(`seen by both survivors after ${left.ms} ms`)
    t.match(await fleet.call(['members']), { code: 0, stdout: /node-3 +left/ })
    t.equal((await fleet.call(['start', 'node-3'])).code, 0)
  })

  await t.test('a paused node is shown as unreachable, and fill counts the failed writes', async (t) => {
    const pid = fleet.node('node-1').pid as number
    process.kill(pid, 'SIGSTOP')
    try {
      const seeds = ['--seeds', fleet.node('node-2').url, '--timeout-ms', '1000']
      const [members, filled] = await Promise.all([
        fleet.json<Members>(['members', ...seeds], [4]),
        fleet.call(['fill', '60', '--json', ...seeds]),
      ])
      t.match(members.members.find(({ name }) => name === 'node-1')?.status, /unreachable|dead/)
      const { stored, failed, failures } = JSON.parse(filled.stdout) as Record<string, number>
      t.equal(filled.code, 1)
      t.ok(failed && failed > 5, filled.stdout)
      t.equal((stored ?? 0) + (failed ?? 0), 60)
      t.match(Object.keys(failures as unknown as object)[0], /^RINGHOLD_/)
    } finally {
      process.kill(pid, 'SIGCONT')
    }
    await agreement()
  })

  await t.test('a frozen node is reported as dead, and start resumes it', async (t) => {
    const { pid } = fleet.node('node-1')
    t.match(await fleet.json(['kill', '1', '--signal', 'sigstop']), { signal: 'SIGSTOP', seenAs: 'dead' })
    t.match(fleet.node('node-1'), { phase: 'frozen', pid })
    t.match(await fleet.json(['start', '1']), { changed: true, settled: true, pid })
  })

  await t.test('add starts an additional node', async (t) => {
    t.match(await fleet.json(['add']), { node: 'node-4', changed: true, settled: true, nodes: 4 })
    t.equal(await probeOf('node-4'), 200)
    t.match(await fleet.json(['add', '--name', 'extra']), { node: 'extra', nodes: 5 })
    t.match(await fleet.call(['add', '--name', 'extra']), { code: 2, stderr: /already has a node named extra/ })
    t.match(await fleet.call(['kill', 'no-such-node']), {
      code: 2,
      stderr: /RINGHOLD_NODE_UNKNOWN.*node-1, node-2, node-3, node-4, extra/,
    })
    t.match(await fleet.json(['members']), { agree: true, members: { length: 5 } })
  })

  await t.test('two concurrent kills do not wait for each other to be noticed', async (t) => {
    const killed = await Promise.all([fleet.json(['kill', 'node-4']), fleet.json(['kill', 'extra'])])
    t.match(killed, [{ seenAs: 'dead' }, { seenAs: 'dead' }])
    const started = await Promise.all([fleet.call(['start', 'node-4']), fleet.call(['start', 'extra'])])
    t.match(started, [{ code: 0 }, { code: 0 }])
  })

  await t.test('a second fleet in the same state directory is rejected', async (t) => {
    const second = await fleet.call(['up'])
    t.match(second, {
      code: 1,
      stdout: '',
      stderr: /^ringhold: RINGHOLD_FLEET_RUNNING: .*pid \d+.*RINGHOLD_STATE_DIR/,
    })
    t.equal((await fleet.call(['members'])).code, 0, 'the first fleet keeps running')
  })

  await t.test('Ctrl-C leaves no process, socket or fleet.json behind', async (t) => {
    const pids = fleet.pids
    t.equal(pids.length, 5)
    fleet.up.kill('SIGINT')
    const [code] = await once(fleet.up, 'exit')
    t.equal(code, 0)
    t.same(
      pids.map(isAlive),
      pids.map(() => false),
    )
    t.notOk(existsSync(join(fleet.folder, 'control.sock')))
    t.notOk(existsSync(join(fleet.folder, 'fleet.json')))
    t.ok(existsSync(join(fleet.folder, 'logs', 'node-1.log')), 'the logs stay')
  })
})
