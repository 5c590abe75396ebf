/** Tests what the restart of a whole fleet relies on: `ringhold wait`, and a backup file that is safely on disk. */

import fs, { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { startNode } from '#node/index.js'
import { freePorts } from '#support/free-ports.ts'
import { type Test, test } from '#tap'
import { endNode } from '../node/end-node.ts'
import { fleetOf } from './backup/backup-fleet.ts'
import { called, fleetPorts, stateFolder } from './ringhold.ts'

test('wait passes once the fleet has formed, and not while nodes are absent or separate', async (t) => {
  const [port = 0] = await freePorts(1)
  const wait = (count: number, timeout: string, seeds = `127.0.0.1:${port}`) =>
    called(['wait', `${count}`, '--seeds', seeds, '--timeout', timeout, '--json'], {})
  const start = async (name: string, config: object) => {
    const node = await startNode({ name, port: 0, peerPort: 0, logLevel: 'silent', ...config })
    t.teardown(() => endNode(node))
    return node
  }
  const waiting = wait(2, '2m')
  t.match(await wait(1, '300ms'), { code: 4, stdout: /"ready":false.*no node responded/ })

  const first = await start('first', { port })
  t.match(await wait(1, '2m'), { code: 0 })
  const separate = await start('separate', {})
  const [few, split] = await Promise.all([wait(2, '1s'), wait(2, '1s', `${first.clientUrl},${separate.clientUrl}`)])
  t.match(few, { code: 4, stdout: /only 1 of 2 nodes joined/ })
  t.match(split, { code: 4, stdout: /the nodes disagree/ })

  await start('second', { seeds: [first.peerUrl] })
  t.match(await waiting, { code: 0, stdout: /"ready":true,"nodes":\["first","second"\]/ })
})

test('wait succeeds, and says how many entries lack a copy because a replica is full', async (t) => {
  const node = await startNode({ name: 'first', port: 0, peerPort: 0, logLevel: 'silent' })
  t.teardown(() => endNode(node))
  const wait = (...flags: string[]) => called(['wait', '1', '--seeds', node.clientUrl, ...flags], {})
  t.notMatch((await wait()).stdout, /lack/)
  Object.defineProperty(node, 'replication', { value: { ...node.replication, underReplicatedEntries: 1_600 } })
  t.match(await wait(), {
    code: 0,
    stdout: /is ready .*\n1,600 entries lack a copy, because a replica's memory is full/,
  })
  t.match(await wait('--json'), { code: 0, stdout: /"ready":true.*"underReplicatedEntries":1600/ })
})

/** Makes the flushes of directories fail with an error code, except for the first `spared` ones. */
function failFolderFlushes(t: Test, code: string, spared = 0): void {
  const { fsyncSync } = fs
  let flushes = 0
  fs.fsyncSync = (descriptor) => {
    if (fs.fstatSync(descriptor).isDirectory() && ++flushes > spared) throw Object.assign(new Error(code), { code })
    fsyncSync(descriptor)
  }
  syncBuiltinESMExports()
  t.teardown(() => {
    fs.fsyncSync = fsyncSync
    syncBuiltinESMExports()
  })
}

test('a backup replaces an earlier file only if it may, and succeeds only if it is on disk', async (t) => {
  const { run } = await fleetOf(t, 1)
  const folder = stateFolder(t)
  const file = join(folder, 'backup')
  const failure = { code: 1, stderr: /RINGHOLD_FILE_FAILED.*could not flush the directory/ }
  writeFileSync(file, 'earlier')

  await t.test('--no-overwrite keeps it', async (t) => {
    t.match(await run('backup', file, '--no-overwrite'), { code: 2, stderr: /exists/ })
    t.equal(readFileSync(file, 'utf8'), 'earlier')
    t.match(await run('backup', join(stateFolder(t), 'new'), '--no-overwrite'), { code: 0 })
  })

  await t.test('a directory that fails to flush fails the backup, and keeps it', async (t) => {
    failFolderFlushes(t, 'EIO')
    t.match(await run('backup', file), failure)
    t.strictSame([readdirSync(folder), readFileSync(file, 'utf8')], [['backup'], 'earlier'])
  })

  await t.test('a flush that fails after the rename fails the backup', async (t) => {
    failFolderFlushes(t, 'ENOSPC', 1)
    t.match(await run('backup', file), failure)
  })

  await t.test('a file system that cannot flush directories works', async (t) => {
    failFolderFlushes(t, 'EINVAL')
    t.match(await run('backup', file), { code: 0 })
  })

  await t.test('up --data keeps its file for the next start if it cannot retire it safely', async (t) => {
    failFolderFlushes(t, 'EIO')
    const { port, peerPort } = await fleetPorts()
    const words = `up --nodes 1 --no-console --no-resp --port ${port} --peer-port ${peerPort}`.split(' ')
    t.match(await called([...words, '--data', file], { RINGHOLD_STATE_DIR: stateFolder(t) }), failure)
    t.strictSame(readdirSync(folder), ['backup'])
  })
})
