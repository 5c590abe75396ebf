/** The command line of the read-through benchmark, and the requests that it describes. */
import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import { giveUp, optionsOf } from '../../chaos/options.ts'
import { random } from '../store/random.ts'
import { clients } from './clients.js'

const usage = `npm run bench -- read-through [options]

  --only <client,…>        ${Object.keys(clients).join(', ')}
  --trace <file>           object IDs as 32-bit big-endian integers, gzipped if the name ends in .gz
  --keys <number>          objects in the generated workload, if there is no trace; default: 10000
  --skew <number>          its Zipf exponent, where 0 is uniform; default: 1
  --requests <number>      measured requests, after as many to warm up; default: 100000, or half of a shorter trace
  --rounds <number>        the parts of those requests in which the clients take turns; default: 3
  --size <bytes>           of each object; default: 5000
  --invalidate <per cent>  of the requests; default: 1
  --near <MiB>             the size of a cache in each process; default: 16
  --processes <number>     default: 4
  --concurrency <number>   in each process; default: 8`

/** The default, the minimum and the maximum of each numeric option. One whose minimum is 0 may be a fraction. */
const numbers = {
  keys: [10_000, 1, 10_000_000],
  skew: [1, 0, 10],
  requests: [100_000, 1, 10_000_000],
  rounds: [3, 1, 1_000],
  size: [5_000, 200, 1_000_000],
  invalidate: [1, 0, 100],
  near: [16, 1, 4_096],
  processes: [4, 1, 64],
  concurrency: [8, 1, 1_024],
}

/**
 * Parses the command line. Exits with code 2 if an option is invalid.
 *
 * @typedef {{ only: string[], trace?: string } & Partial<Record<keyof typeof numbers, number>>} Options
 * @returns {Options}
 */
export function readOptions() {
  const names = ['only', 'trace', ...Object.keys(numbers)]
  const given = optionsOf(usage, Object.fromEntries(names.map((name) => [name, { type: 'string' }])))
  const options = { only: [...new Set(given.only?.split(',') ?? Object.keys(clients))], trace: given.trace }
  for (const name of options.only) if (!Object.hasOwn(clients, name)) giveUp(usage, `There is no client "${name}"`)
  for (const [name, [fallback, min, max]] of Object.entries(numbers)) {
    const number = Number(given[name] ?? fallback)
    if (!(number >= min && number <= max && (min === 0 || Number.isInteger(number))))
      giveUp(usage, `--${name} must be ${min ? 'an integer' : 'a number'} from ${min} to ${max}, not "${given[name]}"`)
    options[name] = number
  }
  return options
}

/**
 * Returns the requests of the warm-up and of each round, as application.js takes them. All clients get the same.
 *
 * @param {Options} options
 */
export function workloadOf({ trace, keys, skew, requests, rounds, invalidate }) {
  const next = random(42)
  const length = 2 * requests
  const ids = trace === undefined ? Array.from({ length }, zipfian(keys, skew, next)) : idsIn(trace, length)
  const all = ids.map((id) => (100 * next() < invalidate ? -1 - id : id))
  const half = Math.floor(all.length / 2)
  if (half < rounds) giveUp(usage, `${half} measured requests are too few for ${rounds} rounds`)
  const startOf = (round) => half + Math.floor((half * round) / rounds)
  return {
    warmUp: all.slice(0, half),
    rounds: Array.from({ length: rounds }, (_, round) => all.slice(startOf(round), startOf(round + 1))),
  }
}

/** Returns a generator of Zipf-distributed integers in [0, `count`), with probability proportional to rank^−`skew`. */
function zipfian(count, skew, next) {
  const sums = new Float64Array(count)
  let sum = 0
  for (let rank = 0; rank < count; rank++) {
    sum += (rank + 1) ** -skew
    sums[rank] = sum
  }
  return () => {
    const wanted = next() * sum
    let [low, high] = [0, count - 1]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (sums[middle] < wanted) low = middle + 1
      else high = middle
    }
    return low
  }
}

function idsIn(file, countMax) {
  try {
    const bytes = file.endsWith('.gz') ? gunzipSync(readFileSync(file)) : readFileSync(file)
    if (bytes.length % 4 !== 0) throw new Error(`its ${bytes.length} bytes are not a list of 32-bit integers`)
    return Array.from({ length: Math.min(countMax, bytes.length / 4) }, (_, at) => bytes.readUInt32BE(4 * at))
  } catch (error) {
    return giveUp(usage, `Cannot read the trace ${file}: ${error.message}`)
  }
}
