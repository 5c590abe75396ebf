/**
 * The child process for one benchmarked client. It runs the scenarios that the parent sends and replies with the
 * measurements.
 *
 * @typedef {import('./scenarios.js').Scenario & { runMs: number }} Run
 */
import { readFileSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { contestants } from './contestants.js'
import { closedLoop, openLoop } from './load.js'
import { rowsOf, sampleValues } from './scenarios.js'

const { contestant, ports, ca, sdk } = JSON.parse(process.argv[2])
const { connect } = contestants.find(({ name }) => name === contestant)
const client = await connect({ ports, sdk, tls: ca && { ca: readFileSync(ca) } })
/** The keys that have already been written, by their prefix. Each type and size of value has its own prefix. */
const keysByPrefix = new Map()
/** @type {import('./contestants.js').Operations | undefined} */
let operations

process.on('disconnect', () => process.exit())
process.on('message', async (/** @type {Run} */ scenario) => process.send(await run(scenario)))
process.send('ready')

/** @param {Run} scenario */
async function run(scenario) {
  const { keysPerCall, operation, rate } = scenario
  const call = await (operation === undefined ? readOrWriteOf : operationOf)(scenario)
  const begunMs = performance.now()
  const cpu = process.cpuUsage()
  const { calls, latenciesMs } = await (rate === undefined ? closedLoop : openLoop)(call, scenario)
  const tookMs = performance.now() - begunMs
  const { user, system } = process.cpuUsage(cpu)
  const operations = calls * keysPerCall
  latenciesMs.sort()
  const at = (share) => latenciesMs[Math.floor((latenciesMs.length - 1) * share)]
  return {
    operations,
    perSecond: (operations / tookMs) * 1_000,
    clientUs: (user + system) / operations,
    p50Ms: at(0.5),
    p99Ms: at(0.99),
  }
}

/**
 * Returns a function that makes the scenario's next read or write.
 *
 * @param {Run} scenario
 */
async function readOrWriteOf({ valueType, keyCount, valueBytes, hasRows, keysPerCall, writeShare }) {
  const { get, set, getMany } = client[valueType]
  const value = (hasRows ? rowsOf : sampleValues[valueType])(valueBytes)
  const prefix = `${valueType[0]}${valueBytes}`
  const keys = await filled(client[valueType], prefix, keyCount, value)
  const random = randomNumbers()
  const anyKey = () => keys[Math.floor(random() * keyCount)]
  return () => {
    if (keysPerCall > 1) return getMany(Array.from({ length: keysPerCall }, anyKey))
    const key = anyKey()
    return random() < writeShare ? set(key, value) : get(key)
  }
}

/**
 * Returns a function that runs the scenario's operation on a random key. At first, it creates all keys and fields.
 *
 * @param {Run} scenario
 */
async function operationOf({ operation, keyCount }) {
  operations ??= await client.operations()
  const { [operation]: operate, countOf } = operations
  const fields = operation === 'increment' ? ['lamp', 'chair', 'desk', 'shelf'] : ['']
  if (!keysByPrefix.has(operation)) {
    const keys = keysOf(operation, keyCount)
    for (const field of fields) await inBatches(keys, (key) => operate(key, field))
    const before = countOf(await operate(keys[0], fields[0]))
    if (countOf(await operate(keys[0], fields[0])) !== before + 1) throw new Error(`${contestant} did not count a call`)
    keysByPrefix.set(operation, keys)
  }
  const keys = keysByPrefix.get(operation)
  const random = randomNumbers()
  return () => operate(keys[Math.floor(random() * keyCount)], fields[Math.floor(random() * fields.length)])
}

function keysOf(prefix, count) {
  return Array.from({ length: count }, (_, index) => `${prefix}:${String(index).padStart(6, '0')}`)
}

async function inBatches(keys, call) {
  for (let at = 0; at < keys.length; at += 500) await Promise.all(keys.slice(at, at + 500).map(call))
}

/** Returns at least `keyCount` keys with the prefix, and first writes them if necessary. */
async function filled({ get, set }, prefix, keyCount, value) {
  if (keysByPrefix.get(prefix)?.length >= keyCount) return keysByPrefix.get(prefix)
  const keys = keysOf(prefix, keyCount)
  await inBatches(keys, (key) => set(key, value))
  const read = await get(keys[0])
  // The oldest SDK returns a Buffer as a Uint8Array.
  if (!isDeepStrictEqual(read instanceof Uint8Array ? Buffer.from(read) : read, value))
    throw new Error(`${contestant} did not return the value that was stored`)
  keysByPrefix.set(prefix, keys)
  return keys
}

/**
 * Returns a generator of numbers in [0, 1) that gives every client the same sequence. All workers share it, because a
 * thousand separate states would add CPU cache misses to the measurement.
 */
function randomNumbers() {
  const state = Uint32Array.of(0x9e3779b9)
  return () => {
    state[0] = Math.imul(state[0], 1_664_525) + 1_013_904_223
    return state[0] / 4_294_967_296
  }
}
