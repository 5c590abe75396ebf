/**
 * `npm run bench -- collections` measures small commands on one collection, by its number of elements. All clients use
 * the same key, on three nodes with two copies. The result is the table in results.md.
 */
import { Ringhold } from '@ringhold/sdk'
import { Redis } from 'ioredis'
import { giveUp, optionsOf } from '../chaos/options.ts'
import { median } from '../chaos/soak/resources.ts'
import { startNodes, timeouts } from './nodes.js'
import { host } from './peers/processes.js'

const usage = `npm run bench -- collections [OPTIONS]

  --sizes=100,1000,10000,65000  the numbers of elements
  --clients=16                  connections, each with one command in flight
  --rounds=3                    measured rounds
  --seconds=0.5                 time for which a round runs each command at each size
  --warm-up=4000                calls of each command before the first round`
const options = optionsOf(usage, {
  sizes: { type: 'string', default: '100,1000,10000,65000' },
  clients: { type: 'string', default: '16' },
  rounds: { type: 'string', default: '3' },
  seconds: { type: 'string', default: '0.5' },
  'warm-up': { type: 'string', default: '4000' },
})
const sizes = options.sizes.split(',').map((size) => integerOf('sizes', size, 1, 65_000))
const clientCount = integerOf('clients', options.clients, 1, 500)
const rounds = integerOf('rounds', options.rounds, 1, 1_000)
const warmUpCalls = integerOf('warm-up', options['warm-up'], 0, 1_000_000)
const roundMs = 1_000 * Number(options.seconds)
if (!(roundMs > 0 && roundMs < Infinity)) giveUp(usage, `--seconds must be a positive number, not "${options.seconds}"`)

/** A name and a value have 16 bytes each. */
const textOf = (number) => `${number}`.padStart(16, '0')
const pick = (size) => textOf(Math.floor(Math.random() * size))
const hash = (key, names) => ['HSET', key, ...names.flatMap((name) => [name, name])]

/** For each column: the command that stores some elements, and the measured command. `nth` counts a client's calls. */
const loads = {
  HGET: { fill: hash, next: (key, size) => ['HGET', key, pick(size)] },
  HSET: { fill: hash, next: (key, size) => ['HSET', key, pick(size), pick(1e9)] },
  'SADD, SREM': {
    fill: (key, names) => ['SADD', key, ...names],
    next: (key, size, client, nth) => [
      nth % 2 === 0 ? 'SADD' : 'SREM',
      key,
      `${textOf(((nth >>> 1) * 7_919) % size)}:${client}`,
    ],
  },
  ZADD: {
    fill: (key, names) => ['ZADD', key, ...names.flatMap((name) => [Math.random(), name])],
    next: (key, size) => ['ZADD', key, Math.random(), pick(size)],
  },
  'SET in a group': {
    isGroup: true,
    fill: (key, names) => ['MSET', ...names.flatMap((name) => [`{${key}}${name}`, name])],
    next: (key, size) => ['SET', `{${key}}${pick(size)}`, pick(1e9)],
  },
}

const caches = { default: { valueBytesMax: 8_388_608, groupByHashTag: true } }
const fleet = await startNodes(3, { copies: 2, hasRedisPort: true, env: { RINGHOLD_CACHES: JSON.stringify(caches) } })
const clients = Array.from({ length: clientCount }, () => new Redis({ host, port: fleet.redisPorts[0] }))
const sdk = await Ringhold.connect({ nodes: [fleet.urls[0]], ...timeouts })

const cells = []
for (const size of sizes) for (const [name, load] of Object.entries(loads)) cells.push(await filled(name, load, size))
for (const cell of cells.filter(({ size }) => size === Math.min(...sizes)).concat(largeCells()))
  await run(cell, (count) => count < warmUpCalls / (cell.size > 1_000 ? 4 : 1))
for (let round = 0; round < rounds; round++) for (const cell of cells) cell.results.push(await measure(cell))

console.log(
  `${clientCount} clients on one key. Medians of ${rounds} rounds: CPU time of all nodes per command (ops/s).`,
)
const table = {}
for (const { name, size, results } of cells) {
  const [cpuUs, rate] = ['cpuUs', 'rate'].map((field) => Math.round(median(results.map((result) => result[field]))))
  table[size] = { ...table[size], [name]: `${cpuUs} µs (${rate.toLocaleString('en-US')})` }
}
console.table(table)
process.exit()

function integerOf(option, text, least, most) {
  const number = Number(text)
  if (Number.isInteger(number) && number >= least && number <= most) return number
  return giveUp(usage, `--${option} must be an integer from ${least} to ${most}, not "${text}"`)
}

/** Returns the cells of the smallest size at which all collections have an index, whose code needs a warm-up too. */
function largeCells() {
  return cells.filter(({ size }) => size === Math.min(...sizes.filter((each) => each > 1_000)))
}

/** Stores a collection. The clients' node never owns it, so that every cell includes the forwarding. */
async function filled(name, load, size) {
  const { ring } = sdk
  const isForwarded = (key) =>
    !ring.owners(ring.token(load.isGroup ? `{ringhold:group}${key}` : key)).includes(fleet.names[0])
  const key = Array.from({ length: 100 }, (_, at) => `${cells.length}:${at}`).find(isForwarded)
  // A command on more than 256 keys of a group would run key by key.
  const step = load.isGroup ? 256 : 8_192
  for (let from = 0; from < size; from += step) {
    const names = Array.from({ length: Math.min(step, size - from) }, (_, at) => textOf(from + at))
    const [command, ...words] = load.fill(key, names)
    await clients[0].call(command, ...words)
  }
  return { name, load, size, key, calls: clients.map(() => 0), results: [] }
}

/** Lets all clients send commands while `continues` holds for their number, and returns that number. */
async function run({ load, size, key, calls }, continues) {
  let count = 0
  const work = async (client, at) => {
    while (continues(count)) {
      count++
      await client.call(...load.next(key, size, at, calls[at]++))
    }
  }
  await Promise.all(clients.map(work))
  return count
}

async function measure(cell) {
  const [cpuMsBefore, startedAt] = [fleet.cpuMs(), performance.now()]
  const count = await run(cell, (sent) => sent === 0 || performance.now() - startedAt < roundMs)
  return {
    rate: (1_000 * count) / (performance.now() - startedAt),
    cpuUs: (1_000 * (fleet.cpuMs() - cpuMsBefore)) / count,
  }
}
