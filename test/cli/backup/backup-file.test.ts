/** Tests the backup file by itself: what is written can be read, and any other file is refused. */
import { createHash } from 'node:crypto'
import fs, {
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import { type BackupEntry, lineBytesMax } from '#cli/backup/backup-format.js'
import { BackupReader } from '#cli/backup/backup-reader.js'
import { BackupWriter } from '#cli/backup/backup-writer.js'
import { DataFile } from '#cli/backup/data-file.js'
import type { Context } from '#cli/context.js'
import { test } from '#tap'
import { stateFolder } from '../ringhold.ts'

const header = { createdAt: '2026-01-31T12:00:00.000Z', fleet: 'shop' }
const entry = (key: string, value: string | Buffer, more: Partial<BackupEntry> = {}): BackupEntry => ({
  cache: 'c',
  key,
  value: Buffer.from(value),
  contentType: 'text/plain',
  expiresAt: undefined,
  tags: undefined,
  ...more,
})
const samples = [
  entry('größe 🧊', '\ufeff\ufffd\r\n\u2028"', { tags: ['\ufeffa', 'b, c'], expiresAt: 1_769_864_400_000 }),
  entry('bytes', Buffer.from([0, 0xff, 0x0a]), { cache: 'other' }),
  entry('empty', ''),
]

function write(path: string, entries: readonly BackupEntry[]): Buffer {
  const writer = new BackupWriter(path)
  writer.begin(header)
  for (const each of entries) writer.add(each.cache, each.key, each)
  writer.commit()
  writer.close()
  return readFileSync(path)
}

async function read(path: string): Promise<BackupEntry[]> {
  const reader = await BackupReader.open(path)
  const entries: BackupEntry[] = []
  for await (const batch of reader.batches()) entries.push(...batch)
  await reader.close()
  return entries
}

/** Returns a file with these lines and a matching trailer, as the documented format describes it. */
function sealed(...lines: readonly object[]): string {
  const text = lines.map((line) => `${JSON.stringify(line)}\n`).join('')
  const sha256 = createHash('sha256').update(text).digest('hex')
  return `${text}${JSON.stringify({ entries: lines.length - 1, sha256 })}\n`
}
const firstLine = { format: 'ringhold-backup', version: 1, ...header }

test('a backup file returns its entries, whatever their size, also after gunzip', async (t) => {
  const path = join(stateFolder(t), 'backup')
  const many = Array.from({ length: 4_000 }, (_, at) => entry(`key:${at}`, '🧊'.repeat(at % 50)))
  for (const entries of [[], samples, [...many, entry('largest', Buffer.alloc(8_388_608, 1)), ...samples]]) {
    const describe = (all: readonly BackupEntry[]) =>
      JSON.stringify(all.map((each) => ({ ...each, value: createHash('sha1').update(each.value).digest('hex') })))
    const file = write(path, entries)
    t.ok(describe(await read(path)) === describe(entries))
    writeFileSync(path, gunzipSync(file))
    t.ok(describe(await read(path)) === describe(entries))
  }
  writeFileSync(path, sealed({ ...firstLine, later: 1 }, { cache: 'c', key: 'k', text: 'v', later: 1 }))
  t.strictSame(await read(path), [entry('k', 'v', { contentType: 'application/octet-stream' })])
})

test('a file that is cut or changed anywhere is refused, or still has the same entries', async (t) => {
  const path = join(stateFolder(t), 'backup')
  const compressed = write(path, samples)
  const damage = fc.record({ isPlain: fc.boolean(), isCut: fc.boolean(), at: fc.nat(), bit: fc.nat(7) })
  const outcomes = new Set<string>()
  for (const { isPlain, isCut, at, bit } of await fc.sample(damage, { numRuns: 400 })) {
    const file = isPlain ? gunzipSync(compressed) : Buffer.from(compressed)
    const offset = at % (file.length - 1)
    if (!isCut) file[offset] = (file[offset] as number) ^ (1 << bit)
    writeFileSync(path, isCut ? file.subarray(0, offset) : file)
    // Some bits of a gzip header, such as its timestamp, do not affect the content.
    const isHarmless = (entries: unknown) => !isCut && !isPlain && JSON.stringify(entries) === JSON.stringify(samples)
    const outcome = await read(path).then(
      (entries) => (isHarmless(entries) ? 'harmless' : `accepted ${JSON.stringify({ isPlain, isCut, offset, bit })}`),
      (error) => String(error.code),
    )
    outcomes.add(outcome)
  }
  t.strictSame([...outcomes].sort(), ['RINGHOLD_BAD_BACKUP', 'harmless'])
})

test('the error for a file that is not a usable backup names the cause', async (t) => {
  const folder = stateFolder(t)
  const path = join(folder, 'backup')
  const good = write(path, samples)
  const plain = gunzipSync(good).toString()
  const line = { cache: 'c', key: 'k', text: 'v' }
  const rows: [content: string | Buffer, message: RegExp][] = [
    ['', /is empty/],
    [gzipSync(''), /is empty/],
    ['\n', /is not a Ringhold backup/],
    [Buffer.from('REDIS0011\xfa\x09\nredis-ver\n\xff', 'latin1'), /is not a Ringhold backup/],
    [gzipSync('a,b\n1,2\n'), /is not a Ringhold backup/],
    ['{"key":"a","text":"x"}\n', /looks like a dump.*restore < FILE/],
    [good.subarray(0, -1), /is incomplete/],
    [plain.replace(/.*\n$/, ''), /is incomplete: its last line is not a trailer/],
    [plain.replace(/.*"empty".*\n/, ''), /has 2 entries, but its trailer says 3/],
    [plain.replace('empty', 'other'), /does not match its checksum/],
    [plain.replaceAll('\n', '\r\n'), /line endings/],
    [Buffer.from(`\ufeff${plain}`, 'utf16le'), /UTF-16/],
    [Buffer.concat([good, good]), /more lines follow its trailer in line 5/],
    [gzipSync(Buffer.alloc(lineBytesMax + 1, 'x')), /a line exceeds 16777216 bytes/],
    [sealed({ ...firstLine, version: 2 }), /has format version 2/],
    [sealed({ ...firstLine, createdAt: 'then' }), /createdAt/],
    [sealed(firstLine, line, { ...line, cache: 'No' }), /line 3: the cache name "No"/],
    [sealed(firstLine, { ...line, expiresAt: 'soon' }), /line 2: `expiresAt`/],
    [sealed(firstLine, { ...line, tags: 'a' }), /line 2: tags/],
    [sealed(firstLine, { ...line, contentType: 'a' }), /line 2: the content type/],
  ]
  for (const [content, message] of rows) {
    writeFileSync(path, content)
    await t.rejects(read(path), { code: 'RINGHOLD_BAD_BACKUP', message }, String(message))
  }
  await t.rejects(read(join(folder, 'absent')), { code: 'RINGHOLD_FILE_FAILED', message: /no such file/ })
  await t.rejects(read(folder), { code: 'RINGHOLD_FILE_FAILED', message: /not a regular file/ })
})

test('a backup replaces a file only when it is complete, and only its owner can read it', async (t) => {
  const folder = stateFolder(t)
  const path = join(folder, 'backup')
  writeFileSync(path, 'earlier', { mode: 0o644 })
  const writer = new BackupWriter(path)
  writer.begin(header)
  const temporary = readdirSync(folder).find((name) => name !== 'backup') as string
  t.equal(statSync(join(folder, temporary)).mode & 0o777, 0o600)
  writer.close()
  t.strictSame([readdirSync(folder), readFileSync(path, 'utf8')], [['backup'], 'earlier'])

  symlinkSync(path, join(folder, 'link'))
  write(join(folder, 'link'), samples)
  t.ok(lstatSync(join(folder, 'link')).isSymbolicLink(), 'a symbolic link is followed')
  t.equal(statSync(path).mode & 0o777, 0o600)
  t.strictSame(await read(path), samples)

  mkdirSync(join(folder, 'folder'))
  t.throws(() => new BackupWriter(join(folder, 'folder')), { code: 'RINGHOLD_FILE_FAILED', message: /not a regular/ })
  t.throws(() => new BackupWriter(join(folder, 'a/b')), { code: 'RINGHOLD_FILE_FAILED', message: /no such file/ })
})

test('a symbolic link to a file that does not exist yet is followed, and never replaced', async (t) => {
  const folder = realpathSync(stateFolder(t))
  const link = (name: string, target: string) => {
    symlinkSync(target, join(folder, name))
    return join(folder, name)
  }
  mkdirSync(join(folder, 'volume'))
  const path = link('first', link('second', 'volume/backup'))
  const destination = join(folder, 'volume/backup')

  writeFileSync(`${destination}.restored`, '')
  const dataFile = await DataFile.open({} as Context, path)
  t.equal(dataFile.leftOver, `${destination}.restored`, '`up --data` finds what a crashed run left behind')

  write(path, samples)
  t.ok(lstatSync(path).isSymbolicLink())
  t.strictSame(await read(destination), samples)

  for (const broken of [link('unmounted', 'absent/backup'), link('loop', 'loop')])
    t.throws(() => new BackupWriter(broken), { code: 'RINGHOLD_FILE_FAILED' })
})

test('a complete backup is kept although a virus scanner has it open for a moment', async (t) => {
  const path = join(stateFolder(t), 'backup')
  const renames = t.capture(fs, 'renameSync', () => {
    renames.restore()
    syncBuiltinESMExports()
    throw Object.assign(new Error('busy'), { code: 'EBUSY' })
  })
  syncBuiltinESMExports()
  write(path, samples)
  t.equal(renames().length, 1)
  t.strictSame(await read(path), samples)
})
