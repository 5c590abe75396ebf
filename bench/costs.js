/**
 * Counts the heap bytes and the messages of two replicating nodes per call, and fails if a count is more than a fifth
 * above its recorded value. CI runs it. Usage: `npm run bench -- costs [COMMIT_OR_FOLDER]`.
 *
 * The result does not depend on the machine's load. The client sends each batch in one socket write and waits for all
 * of its replies, so the batches are the same on every machine. Timers and code that V8 has not compiled yet add to a
 * count, and a round occasionally counts too few heap bytes. So the third lowest count of many short rounds is used.
 */

import {
  defaultLimits,
  FrameReader,
  FrameWriter,
  frameTypes,
  ringOf,
  writeCommand,
  writeHello,
} from '@ringhold/sdk/internal/protocol'
import { upgrade } from '@ringhold/sdk/internal/transport'
import { getJson, startNodes } from './nodes.js'
import { buildOf, thisBuild } from './peers/builds.js'
import { probe, totalsOf } from './peers/counts.js'
import { host } from './peers/processes.js'
import { aligned } from './peers/report.js'
import { thirdLowest } from './peers/statistics.js'

/** Heap bytes differ between versions of V8, so they are checked only on the container image's version of Node.js. */
const recordedOn = 'v26.'
/** The recorded counts per call. Lower them when a change saves work. */
const scenarios = [
  { name: 'set', type: 'set', batch: 1, heapBytes: 2_750, messages: 3 },
  { name: 'set, batches of 64', type: 'set', batch: 64, heapBytes: 530, messages: 3 / 64 },
  { name: 'forwarded set', type: 'set', batch: 1, isForwarded: true, heapBytes: 9_450, messages: 5 },
  { name: 'get', type: 'get', batch: 1, heapBytes: 425, messages: 1 },
  { name: 'get, batches of 64', type: 'get', batch: 64, heapBytes: 175, messages: 1 / 64 },
]
const measures = ['heapBytes', 'messages']
const checked = process.version.startsWith(recordedOn) ? measures : ['messages']
const tolerance = 1.2
const batchesPerRound = { 1: 500, 64: 50 }
/** A scenario gets further rounds, and then new nodes, for as long as it exceeds a limit. */
const rounds = { least: 28, most: 64 }
const fleets = 3
const value = new Uint8Array(100)

/** A connection that sends one batch of commands at a time. */
class Client {
  #socket
  #reader = new FrameReader({ frameBytesMax: 2 ** 20, fault: 'RINGHOLD_BAD_REPLY' })
  #writer = new FrameWriter()
  #sequence = 0
  #batch

  static async connect(port) {
    const options = { connectTimeoutMs: 60_000, signal: new AbortController().signal }
    const upgraded = await upgrade(`http://${host}:${port}`, options)
    if (upgraded.type !== 'upgraded') throw upgraded.error
    return new Client(upgraded)
  }

  constructor({ socket, head }) {
    this.#socket = socket.setNoDelay().ref()
    socket.on('data', (chunk) => this.#receive(chunk))
    socket.on('error', () => {})
    socket.on('close', () => this.#batch?.reject(new Error('the node closed the connection')))
    this.#receive(head)
    writeHello(this.#writer, { limits: defaultLimits, name: '', ring: '', client: 2 ** 50 + 1 })
  }

  /** Sends a command for each key, and returns the number of errors. */
  send({ type, isForwarded = false }, keys) {
    const sentMs = Math.trunc(performance.now())
    for (const [at, key] of keys.entries()) {
      const command = { type, cache: 'default', key, value, contentType: 'application/octet-stream', ttlMs: undefined }
      const sequence = type === 'set' ? ++this.#sequence : 0
      writeCommand(this.#writer, command, { id: at + 1, isDirect: !isForwarded, sequence, sentMs, leftMs: 60_000 })
    }
    this.#socket.write(this.#writer.take())
    return new Promise((resolve, reject) => {
      this.#batch = { left: keys.length, errors: 0, resolve, reject }
    })
  }

  #receive(chunk) {
    const reader = this.#reader
    reader.feed(chunk)
    while (reader.next()) {
      if (reader.id === 0) continue
      const batch = this.#batch
      if (reader.type === frameTypes.error) batch.errors++
      if (--batch.left === 0) batch.resolve(batch.errors)
    }
  }
}

/** Returns the counts per call of one round, or undefined if a call failed. */
async function round(nodes, client, scenario, keys) {
  const batches = batchesPerRound[scenario.batch]
  let failures = 0
  const before = await totalsOf(nodes)
  for (let sent = 0; sent < batches; sent++) failures += await client.send(scenario, keys)
  const after = await totalsOf(nodes)
  const perCall = (measure) => [measure, (after[measure] - before[measure]) / (batches * keys.length)]
  return failures > 0 ? undefined : Object.fromEntries(measures.map(perCall))
}

/** Starts new nodes, and lowers each row's counts to the best that they reach. */
async function measure(rows, build) {
  const nodes = await startNodes(2, { copies: 2, build, probe })
  const client = await Client.connect(nodes.ports[0])
  const topology = await getJson(nodes.ports[0], '/v1/topology')
  const ring = ringOf(topology)
  const all = Array.from({ length: 1_000 }, (_, at) => `key:${1_000 + at}`)
  const isForeign = (key) => ring.coordinator(ring.token(key)) !== topology.node
  for (const row of rows) {
    const { scenario } = row
    const { batch, isForwarded = false } = scenario
    const keys = all.filter((key) => isForeign(key) === isForwarded).slice(0, batch)
    for (let done = 0; done < (excessOf(row).length > 0 ? rounds.most : rounds.least); done++) {
      const counts = await round(nodes, client, scenario, keys)
      if (counts !== undefined) row.rounds.push(counts)
      for (const measure of measures) row[measure] = thirdLowest(row.rounds.map((each) => each[measure]))
    }
  }
  await nodes.stop()
}

/** Returns the measures in which a row exceeds its limit. */
function excessOf(row) {
  return checked.filter((measure) => row[measure] > tolerance * row.scenario[measure])
}

const build = process.argv[2] === undefined ? thisBuild : buildOf(process.argv[2])
const rows = scenarios.map((scenario) => ({ scenario, rounds: [], heapBytes: Infinity, messages: Infinity }))
let failing = rows
for (let fleet = 0; fleet < fleets && failing.length > 0; fleet++) {
  await measure(failing, build)
  failing = rows.filter((row) => excessOf(row).length > 0)
}
const cellsOf = ({ heapBytes, messages }) => [heapBytes.toFixed(0), messages.toFixed(3)]
const head = ['both nodes, per call', 'heap bytes', 'messages', 'recorded heap bytes', 'recorded messages']
console.log(aligned([head, ...rows.map((row) => [row.scenario.name, ...cellsOf(row), ...cellsOf(row.scenario)])]))
if (checked !== measures)
  console.log(`Heap bytes were not checked, because they were recorded on Node.js ${recordedOn}x.`)
for (const row of failing)
  console.error(`${row.scenario.name}: ${excessOf(row).join(' and ')} rose by more than a fifth over bench/costs.js`)
process.exitCode = failing.length > 0 ? 1 : 0
