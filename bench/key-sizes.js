/**
 * Runs `ringhold keys --biggest 20 --by-prefix` on three nodes while another client reads 1,000 keys per second. Exits
 * with code 1 if an answer is wrong, or if a single command is too slow or delays the reads in each of three tries.
 * Each try has a control period, in which `ringhold get` runs instead, and whose figures raise the limits on a slow
 * machine.
 *
 *      npm run bench -- sizes [keys] [prefixes]      default: 1,000,000 keys with 10 prefixes
 */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual, promisify } from 'node:util'
import { Ringhold } from '@ringhold/sdk'
import { allocatorEnv } from '#node/config/allocator.js'
import { startNodes, timeouts } from './nodes.js'

const [keys = 1_000_000, prefixes = 10] = process.argv.slice(2).map(Number)
const bin = fileURLToPath(new URL('../cli/bin/ringhold.js', import.meta.url))
/** The first keys have large values of distinct sizes, in descending order. */
const largeKeys = 200
/** A single command may reach each limit, or `controlFactor` times the control period's figure if that is more. */
const limits = { seconds: 10, p99Ms: 50 }
const controlFactor = 4
const triesMax = 3

const keyOf = (index) => `${index % prefixes}:${index}`
const valueBytesOf = (index) => (index < largeKeys ? 20_000 - 40 * index : 50 + (index % 101))
const hasTtl = (index) => index % 3 === 0
const bytesOf = (index) => 4 * Math.ceil(((hasTtl(index) ? 36 : 20) + keyOf(index).length + valueBytesOf(index)) / 4)

/** Returns the sums of every `step`th key. */
function usageOf(first, step) {
  const usage = { keys: 0, bytes: 0, keysWithoutTtl: 0, bytesWithoutTtl: 0 }
  for (let index = first; index < keys; index += step) {
    usage.keys++
    usage.bytes += bytesOf(index)
    if (hasTtl(index)) continue
    usage.keysWithoutTtl++
    usage.bytesWithoutTtl += bytesOf(index)
  }
  return usage
}

function isCorrect(answer) {
  const largest = Array.from({ length: 20 }, (_, index) => [keyOf(index), bytesOf(index)])
  const isCorrectRow = ({ cache: _cache, prefix, ...usage }) => {
    const wanted = usageOf(Number.parseInt(prefix, 10), prefixes)
    if (answer.prefixErrorBytes === 0) return isDeepStrictEqual(usage, wanted)
    return usage.bytes <= wanted.bytes && usage.bytes + answer.prefixErrorBytes >= wanted.bytes
  }
  return (
    isDeepStrictEqual(
      answer.biggest.map(({ key, bytes }) => [key, bytes]),
      largest,
    ) &&
    isDeepStrictEqual(answer.total, usageOf(0, 1)) &&
    answer.prefixes.length === Math.min(20, prefixes) &&
    answer.prefixes.every(isCorrectRow)
  )
}

async function fill() {
  let next = 0
  const work = async () => {
    for (let index = next++; index < keys; index = next++)
      await cache.set(keyOf(index), Buffer.alloc(valueBytesOf(index)), hasTtl(index) ? { ttlMs: 3_600_000 } : {})
  }
  await Promise.all(Array.from({ length: 512 }, work))
}

async function ringhold(...words) {
  const flags = ['--json', '--seeds', fleet.urls[0], '--timeout', '1m']
  return JSON.parse((await promisify(execFile)(process.execPath, [bin, ...words, ...flags])).stdout)
}

/** Times a task. Each read is timed from when it was due, so that a stall counts for all that it delays. */
async function measure(name, task) {
  const startedAt = performance.now()
  const reads = []
  const timer = setInterval(() => {
    while (startedAt + reads.length <= performance.now()) {
      const dueAt = startedAt + reads.length
      reads.push(cache.get(keyOf((reads.length * 7_919) % keys)).then(() => performance.now() - dueAt))
    }
  }, 1)
  const result = await task().finally(() => clearInterval(timer))
  const seconds = (performance.now() - startedAt) / 1_000
  const p99Ms = Float64Array.from(await Promise.all(reads)).sort()[Math.floor(0.99 * reads.length)]
  console.log(`${name}: ${seconds.toFixed(1)} s, read p99 ${p99Ms.toFixed(1)} ms`)
  return { result, seconds, p99Ms }
}

/** Runs scans concurrently, and checks their answers. */
async function measureScans(count) {
  const scan = () => ringhold('keys', '--biggest', '20', '--by-prefix')
  const figures = await measure(`${count} at once`, () => Promise.all(Array.from({ length: count }, scan)))
  if (!figures.result.every(isCorrect)) fail('an answer is wrong')
  return figures
}

/** Returns the names of the figures in which a single scan exceeds its limit. */
async function trySingleScan() {
  const control = await measure('control', () => ringhold('get', keyOf(0)))
  const figures = await measureScans(1)
  const isExceeded = (name) => figures[name] > Math.max(limits[name], controlFactor * control[name])
  return Object.keys(limits).filter(isExceeded)
}

function fail(reason) {
  console.error(`WRONG: ${reason}`)
  process.exitCode = 1
}

const memory = `${64 + Math.ceil(keys / 5_000)}MiB`
const fleet = await startNodes(3, { copies: 2, memory, env: allocatorEnv })
const client = await Ringhold.connect({ nodes: fleet.urls, ...timeouts })
const cache = client.cache('default')
await fill()
// The first try also warms up the nodes, so a second one always runs.
let exceeded = await trySingleScan()
for (let tries = 1; tries < (exceeded.length > 0 ? triesMax : 2); tries++) {
  const again = await trySingleScan()
  exceeded = exceeded.filter((name) => again.includes(name))
}
for (const name of exceeded) fail(`${name} of a single command exceeded its limit in ${triesMax} tries`)
await measureScans(8)
process.exit()
