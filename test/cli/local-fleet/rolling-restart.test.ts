import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gatherEvidence } from '#cli/doctor/evidence.js'
import { askForConsole, askSupervisor } from '#cli/local-fleet/control-client.js'
import { needsSpare, overfullNode } from '#cli/local-fleet/restart-capacity.js'
import { RollingRestart, type RollingRestartOptions } from '#cli/local-fleet/rolling-restart.js'
import { StateFolder } from '#cli/local-fleet/state-folder.js'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { called, startFleet } from '../ringhold.ts'

const mebibyte = 2 ** 20

test('a spare node is needed only if the other nodes cannot hold the entries of one that stops', async (t) => {
  const nodes = (count: number, bytes: number) => Array(count).fill({ node: 'n', bytes, memoryBytesMax: 100 })
  t.equal(needsSpare(nodes(3, 50), 2, undefined), false)
  t.equal(needsSpare(nodes(3, 70), 2, 1_000), true)
  t.equal(needsSpare(nodes(3, 50), 2, 60), true)
  t.equal(needsSpare(nodes(2, 100), 2, undefined), false)
  t.equal(needsSpare(nodes(2, 50), 1, undefined), true)
  t.equal(overfullNode(nodes(3, 100), 100), undefined)
})

test('the settings of a local fleet change while it keeps its entries', async (t) => {
  const fleet = await startFleet(t, ['--nodes', '1', '--memory', '24mb', '--no-console'])
  const call = (line: string, env = {}) => called(line.split(' '), { RINGHOLD_STATE_DIR: fleet.folder, ...env })
  const folder = new StateFolder({ RINGHOLD_STATE_DIR: fleet.folder })
  const file = join(fleet.folder, 'caches.json')
  await fleet.json(['fill', '180', '--value-bytes', '100000', '--timeout', '60s'])

  await t.test('a restart that cannot succeed stops no node', async (t) => {
    const { pids } = fleet
    t.match(await call('restart --memory 64'), { code: 2, stderr: /nothing was changed.*64 is too small/ })
    t.match(await call('restart --memory 16mb'), { code: 2, stderr: /node-1 holds 17.* --allow-eviction/ })
    t.match(await call(`restart --seeds ${fleet.node('node-1').url}`), { code: 2, stderr: /only the local fleet/ })
    const grouping = { code: 2, stderr: /nothing was changed.*default\.groupByHashTag.*databases 16 to 31/ }
    t.match(await call('restart --caches {"default":{"groupByHashTag":true}}'), grouping)
    t.notOk((await askSupervisor(folder, { action: 'variables' })).RINGHOLD_CACHES)
    const unlock = folder.lockRestart()
    t.match(await call('restart'), { code: 1, stderr: /another `ringhold restart` is running/ })
    unlock()
    await t.rejects(askForConsole(folder, { action: 'configure', settings: {} }), { code: 'RINGHOLD_BAD_OPTION' })
    t.strictSame(fleet.pids, pids)
  })

  await t.test('restart resizes even the only node without a loss', async (t) => {
    writeFileSync(file, '{}')
    t.hasStrict(await fleet.json(['restart', '--memory', '32mb', '--caches', file]), {
      complete: true,
      restarted: [{ node: 'node-1', memoryBytesMax: 32 * mebibyte }],
      usedSpare: true,
      keysBefore: 180,
      keysAfter: 180,
      evictions: 0,
    })
    t.equal((await call('count')).stdout, '180\n')
    t.equal(fleet.nodes.length, 1)
  })

  await t.test('caches, doctor and restart say why the caches file was refused', async (t) => {
    writeFileSync(file, '{"pages":{"copies":3}}')
    const reason = /pages\.copies cannot be set here/
    t.match(await call('restart'), { code: 2, stderr: reason })
    await until(async () => reason.test((await call('caches')).stderr), 'the refusal', { everyMs: 100 })
    t.match(await fleet.json(['caches']), { settings: { nodes: [{ cachesFile: 'refused' }] } })
    t.match((await call('doctor --json')).stdout, /"code":"caches-refused","level":"notice"/)
    writeFileSync(file, '{}')
  })

  await t.test(
    'start applies RINGHOLD_MEMORY to a stopped node, and names the variables that it ignores',
    async (t) => {
      const env = { RINGHOLD_MEMORY: '64mb', RINGHOLD_COPIES: '3' }
      t.match(await call('start 1', env), { code: 0, stderr: /32\.0 MiB.*COPIES was ignored.*restart --memory 64mb/s })
      await call('kill 1')
      t.match(await call('restart'), { code: 4, stderr: /no node is running/ })
      t.match(await call('start 1', env), { code: 0, stdout: /with 64\.0 MiB/ })
    },
  )

  await fleet.json(['add'])
  const second = fleet.node('node-2').pid
  const optionsWith = (options: Partial<RollingRestartOptions>) => ({
    ...{ folder, requestOptions: { timeoutMs: patienceMs }, settings: {}, allowsEviction: false, stepMs: patienceMs },
    ...{ signal: new AbortController().signal, onProgress: () => {}, ...options },
  })
  const restart = (options: Partial<RollingRestartOptions>) => new RollingRestart(optionsWith(options)).run()

  await t.test('a node that does not come back ends the restart, and its new settings are withdrawn', async (t) => {
    const other = join(fleet.folder, 'other.json')
    writeFileSync(other, '{}')
    // The file becomes invalid after it has been checked.
    const failing = restart({ settings: { caches: other }, onProgress: () => writeFileSync(other, '{') })
    await t.rejects(failing, { code: 'RINGHOLD_NODE_FAILED', message: /node-1 failed.*invalid JSON/ })
    t.match(await call('restart'), { code: 1, stderr: /node-1 failed.*ringhold start node-1.*ringhold stop node-1/ })
    t.strictSame(fleet.pids, [second])
    t.match(await call('stop 1'), { code: 0 })
    t.match(await call('restart --memory 64'), { code: 2, stderr: /too small/ }, 'a stopped node is no obstacle')
    t.match(await call('start 1'), { code: 0 })
  })

  await t.test('new settings stay if a node runs with them, although the wait for replication times out', async (t) => {
    // Only the wait after the first node's start has no time.
    const onProgress = (message: string): void => {
      if (message.startsWith('Restarting')) options.stepMs = 0
    }
    const options = optionsWith({ settings: { memory: '48mb' }, onProgress })
    t.hasStrict(await new RollingRestart(options).run(), { complete: false, usedSpare: false })
    t.equal((await askSupervisor(folder, { action: 'variables' })).RINGHOLD_MEMORY, '48mb')
    t.equal(fleet.node('node-2').pid, second)
  })

  await t.test('an incomplete handover stops no further node, and earlier ones do not count', async (t) => {
    const incompleteHandovers = [
      { node: 'node-1', entries: 100, agoMs: 3_600_000 },
      { node: 'node-9', entries: 20, agoMs: 0 },
      { node: 'node-1', entries: 7, agoMs: 0 },
    ]
    const gather: typeof gatherEvidence = async (seeds, options) => {
      const evidence = await gatherEvidence(seeds, options)
      Object.assign(evidence.stats.get('node-2')?.copies ?? {}, { incompleteHandovers })
      return evidence
    }
    const reason = /^the handover of node-1 was incomplete, and lost about 7 entries/
    t.match(await restart({ gather }), { complete: false, reason, restarted: { length: 1 } })
    t.equal(fleet.node('node-2').pid, second)
  })

  await t.test('a file that changes groupByHashTag stops no further node, and no new restart begins', async (t) => {
    const first = fleet.node('node-1').pid
    // The restart reads its signal before each node. The file changes once the first node is back.
    const get = (): boolean => {
      if (fleet.node('node-1').pid !== first) writeFileSync(file, '{"pages":{"groupByHashTag":true}}')
      return false
    }
    const signal = Object.defineProperty(new AbortController().signal, 'aborted', { get })
    const reason = /^a node could not join.*pages\.groupByHashTag$/
    t.match(await restart({ signal }), { complete: false, reason, restarted: [{ node: 'node-1' }] })
    const { pids } = fleet
    for (const command of ['restart', 'add']) t.match(await call(command), { code: 2, stderr: /pages\.groupByHashTag/ })
    t.strictSame(fleet.pids, [pids[0], second])
  })

  await t.test('a node that crashes with such a file says how to bring it back', async (t) => {
    process.kill(second as number, 'SIGKILL')
    const failure = () => fleet.events.find(({ event, node }) => event === 'failed' && node === 'node-2')
    await until(() => failure() !== undefined, 'the node has failed')
    const reason = /pages\.groupByHashTag; undo that change in the caches file, and run `ringhold start node-2`/
    t.match(failure(), { reason })
    t.match(await call('restart'), { code: 1, stderr: /node-2 failed.*groupByHashTag.*undo that change/ })
    writeFileSync(file, '{}')
    t.match(await call('start 2'), { code: 0 })
  })
})
