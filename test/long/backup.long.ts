/** Tests backups of many caches, and backups that meet a fault. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { fleetOf, keysIn, numbered } from '../cli/backup/backup-fleet.ts'
import { stateFolder } from '../cli/ringhold.ts'

const bin = fileURLToPath(new URL('../../cli/bin/ringhold.js', import.meta.url))

/** Resolves when a backup into the folder has written its first block of entries. */
function whenWriting(folder: string): Promise<unknown> {
  const sizeOf = (name: string) => statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0
  const isWriting = () => readdirSync(folder).some((name) => name.endsWith('.tmp') && sizeOf(name) > 1_000)
  return until(isWriting, 'the backup is writing', { everyMs: 1 })
}

test('a backup finds caches beyond those that a node lists in its statistics', async (t) => {
  const { client, json } = await fleetOf(t, 1)
  const names = Array.from({ length: 1_010 }, (_, at) => String(at))
  await Promise.all(names.map((name) => client.cache(name).set('k', 'v')))
  t.match(await json('backup', join(stateFolder(t), 'backup')), { entries: 1_010 })
})

test('a backup has every key that existed throughout, although a node crashes and writes go on', async (t) => {
  const folder = stateFolder(t)
  const { nodes, client, json } = await fleetOf(t, 3)
  const entries = numbered(15_000)
  await client.setMany(entries)
  let isSaving = true
  const writing = (async () => {
    for (let at = 0; isSaving; at++) {
      const writes = [
        client.set(`key:${at % 15_000}`, 'changed'),
        client.set(`new:${at}`, 1),
        client.delete(`new:${at - 5}`),
      ]
      await Promise.allSettled(writes)
    }
  })()
  const saving = json('backup', join(folder, 'backup')).finally(() => {
    isSaving = false
  })
  await whenWriting(folder)
  await nodes[0]?.cut()
  t.ok(isSaving, 'the node crashed during the backup')
  await Promise.all([saving, writing])
  const keys = keysIn(join(folder, 'backup')).filter((key) => key.startsWith('key:'))
  t.strictSame([keys.length, new Set(keys).size], [15_000, 15_000])
})

test('a backup that cannot be completed leaves no file, and keeps the earlier one', async (t) => {
  const folder = stateFolder(t)
  const file = join(folder, 'backup')
  const { nodes, client, flags, run } = await fleetOf(t, 2, { copies: 1 })
  await client.setMany(numbered(15_000))
  writeFileSync(file, 'earlier')
  const isUntouched = () => t.strictSame([readdirSync(folder), readFileSync(file, 'utf8')], [['backup'], 'earlier'])
  const start = (shell: string) => {
    const child = execFile('sh', ['-c', `${shell} exec "$@"`, 'sh', process.execPath, bin, 'backup', file, ...flags])
    let stderr = ''
    child.stderr?.on('data', (chunk) => {
      stderr += chunk
    })
    return { child, ended: once(child, 'close').then(([code]) => ({ code, stderr })) }
  }

  // A limit on the file size makes a write fail halfway, as a full disk does.
  t.match(await start('ulimit -f 16;').ended, { code: 1, stderr: /RINGHOLD_FILE_FAILED: could not write.*size limit/ })
  isUntouched()

  const interrupted = start('')
  await whenWriting(folder)
  interrupted.child.kill('SIGINT')
  t.match(await interrupted.ended, { code: 1, stderr: /RINGHOLD_INCOMPLETE: the backup was interrupted/ })
  isUntouched()

  const saving = run('backup', file)
  await whenWriting(folder)
  await nodes[1]?.cut()
  t.match(await saving, {
    code: 1,
    stderr: /RINGHOLD_INCOMPLETE: the backup failed, and no file was written: n2 failed/,
  })
  isUntouched()
})

test('a dump that may lack entries exits with an error', async (t) => {
  const { nodes, client, flags } = await fleetOf(t, 2, { copies: 1 })
  await client.setMany(numbered(15_000))
  // The dump cannot finish before its output is read.
  const child = spawn(process.execPath, [bin, 'dump', ...flags])
  const [stderr, ended] = [text(child.stderr), once(child, 'close')]
  await once(child.stdout, 'readable')
  await nodes[1]?.cut()
  child.stdout.resume()
  t.match([(await ended)[0], await stderr], [1, /RINGHOLD_INCOMPLETE: the dump is incomplete: n2 failed/])
})
