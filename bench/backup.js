/**
 * Backs up a fleet of three nodes, restores the file into a new fleet of four, and compares every entry. Prints the
 * wall time, CPU time and peak RSS of both commands, and exits with code 1 if an entry differs.
 *
 *      npm run bench -- backup [entries] [bytes per value]      default: 1,000,000 entries of 100 bytes
 *
 * The entries are spread over five caches: JSON, random bytes, text with tags, text with a TTL, and stale values. In
 * addition, one in a hundred expires between the backup and the restore. The nodes need about
 * 2 × (bytes per value + 100) bytes of memory per entry.
 */
import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import { Ringhold } from '@ringhold/sdk'
import { allocatorEnv } from '#node/config/allocator.js'
import { startNodes, timeouts } from './nodes.js'
import { killOnExit } from './peers/processes.js'

const [entries = 1_000_000, valueBytes = 100] = process.argv.slice(2).map(Number)
const bin = fileURLToPath(new URL('../cli/bin/ringhold.js', import.meta.url))
const folder = mkdtempSync(join(tmpdir(), 'ringhold-bench-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
const file = join(folder, 'fleet.jsonl.gz')
const names = ['json', 'bytes', 'tagged', 'expiring', 'stale']
const valueBytesMax = Math.max(valueBytes + 100, 1_048_576)
const env = {
  ...allocatorEnv,
  RINGHOLD_CACHES: JSON.stringify(Object.fromEntries(names.map((name) => [name, { valueBytesMax }]))),
}
const tomorrow = Date.now() + 86_400_000
/** The duration of the longest call of this process so far. */
let longestCallMs = 0

function entryOf(index) {
  const random = createHash('shake128', { outputLength: valueBytes }).update(String(index)).digest()
  const words = random.toString('hex', 0, valueBytes / 2)
  const plain = { value: Buffer.from(words), contentType: 'text/plain', expiresAt: undefined, tags: undefined }
  return [
    { ...plain, value: Buffer.from(`{"id":${index},"name":"${words.slice(20)}"}`), contentType: 'application/json' },
    { ...plain, value: random, contentType: 'application/octet-stream' },
    { ...plain, tags: [`product:${index % 1_000}`, 'all'] },
    { ...plain, expiresAt: tomorrow + (index % 1_000_000) },
    { ...plain, contentType: 'text/plain; stale-ms=172800000', expiresAt: tomorrow },
  ][index % names.length]
}

/** Calls `visit` for the numbers from 0 to `count` − 1, with several calls in flight. */
async function forEach(count, visit) {
  let next = 0
  const work = async () => {
    while (next < count) {
      const startedAt = performance.now()
      await visit(next++)
      longestCallMs = Math.max(longestCallMs, performance.now() - startedAt)
    }
  }
  await Promise.all(Array.from({ length: Math.min(256, Math.ceil(8_000_000 / valueBytes)) }, work))
}

async function withFleet(nodes, use) {
  const memory = `${64 + Math.ceil((3 * entries * (valueBytes + 150)) / nodes / 2 ** 20) + Math.ceil(valueBytes / 2 ** 15)}MiB`
  const fleet = await startNodes(nodes, { copies: 2, memory, env })
  const client = await Ringhold.connect({ nodes: fleet.urls, ...timeouts, valueBytesMax })
  const caches = names.map((name) => client.cache(name))
  await use((index) => caches[index % names.length], fleet.urls[0])
  client.destroy()
  await fleet.stop()
}

/** Runs a command of the CLI, prints its resource usage, and returns its duration in milliseconds. */
async function measure(command, url) {
  const report = `process.on('exit', () => console.log(JSON.stringify(process.resourceUsage())))`
  const words = [
    '--import',
    `data:text/javascript,${report}`,
    bin,
    command,
    file,
    '--json',
    '--seeds',
    url,
    '--timeout',
    '1m',
  ]
  const startedAt = performance.now()
  const child = killOnExit(spawn(process.execPath, words, { stdio: ['ignore', 'pipe', 'inherit'] }))
  const [output, [code]] = await Promise.all([text(child.stdout), once(child, 'exit')])
  if (code !== 0) throw new Error(`ringhold ${command} exited with code ${code}: ${output}`)
  const [document, usage] = output
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
  const wallMs = performance.now() - startedAt
  const wall = (wallMs / 1_000).toFixed(1)
  const cpu = ((usage.userCPUTime + usage.systemCPUTime) / 1e6).toFixed(1)
  console.log(`${command}: ${wall} s wall, ${cpu} s CPU, ${Math.round(usage.maxRSS / 1_024)} MiB peak RSS`)
  console.log(`  ${JSON.stringify(document)}`)
  return wallMs
}

const brief = Math.ceil(entries / 100)
// The short-lived entries must outlast the backup, which takes longer with more data.
const briefMs = 5_000 + entries / 50
let expiredAt
let backupMs
await withFleet(3, async (cacheOf, url) => {
  await forEach(entries, (index) => cacheOf(index).importEntry(`key:${index}`, entryOf(index)))
  await forEach(brief, (index) => cacheOf(index).set(`brief:${index}`, 'code', { ttlMs: Math.ceil(briefMs) }))
  expiredAt = Date.now() + briefMs
  backupMs = await measure('backup', url)
})
await withFleet(4, async (cacheOf, url) => {
  await sleep(Math.max(0, expiredAt - Date.now()))
  const restoreMs = await measure('restore', url)
  let [different, returned, laterMs, earlierMs] = [0, 0, 0, 0]
  await forEach(entries, async (index) => {
    const found = await cacheOf(index).exportEntry(`key:${index}`)
    const wanted = entryOf(index)
    const comparable = found && { ...found, value: Buffer.from(found.value), expiresAt: wanted.expiresAt }
    if (!isDeepStrictEqual(comparable, wanted)) return void different++
    const driftMs = (found.expiresAt ?? 0) - (wanted.expiresAt ?? 0)
    laterMs = Math.max(laterMs, driftMs)
    earlierMs = Math.max(earlierMs, -driftMs)
  })
  await forEach(brief, async (index) => {
    if (await cacheOf(index).has(`brief:${index}`)) returned++
  })
  console.log(`${different} of ${entries} entries differ, and ${returned} of ${brief} expired entries returned`)
  // Requests and replies carry a TTL. So a write moves an expiry later by at most its duration, and a read earlier.
  // Each entry was written and read once by this process, and once by a command.
  const [laterMsMax, earlierMsMax] = [restoreMs, backupMs].map((commandMs) => Math.ceil(commandMs + longestCallMs))
  console.log(`expiry times moved up to ${laterMs} ms later (limit: ${laterMsMax} ms)`)
  console.log(`expiry times moved up to ${earlierMs} ms earlier (limit: ${earlierMsMax} ms)`)
  if (different + returned > 0 || laterMs > laterMsMax || earlierMs > earlierMsMax) process.exitCode = 1
})
