/** The workloads of the benchmark, and the values that they store. */

/**
 * @typedef {object} Scenario
 * @property {string} name
 * @property {readonly string[]} parts   the values of `--parts` that select the scenario
 * @property {'json' | 'bytes' | 'text'} valueType
 * @property {number} keyCount
 * @property {number} valueBytes
 * @property {boolean} [hasRows]        whether the value consists of database rows
 * @property {number} keysPerCall
 * @property {number} writeShare
 * @property {'limit' | 'increment'} [operation]   the call to measure instead of `get` and `set`
 * @property {number} [inFlight]         the concurrency of a closed-loop scenario
 * @property {number} [rate]             the requests per second of an open-loop scenario
 */

/** For each type of value, a function that returns a value with the given stored size in bytes. */
export const sampleValues = {
  json: (bytes) => {
    const user = { id: 48_213, name: 'Ada Lovelace', active: true, roles: ['admin', 'editor'], note: '' }
    return { ...user, note: 'x'.repeat(bytes - JSON.stringify(user).length) }
  },
  bytes: (bytes) => Buffer.alloc(bytes, 'x'),
  text: (bytes) => 'x'.repeat(bytes),
}

/** Returns database rows whose JSON has about this size. They take much longer to parse than one long string. */
export function rowsOf(bytes) {
  return Array.from({ length: Math.max(1, Math.round(bytes / 155)) }, (_, at) => ({
    id: `00000000-0000-4000-8000-${String(at).padStart(12, '0')}`,
    title: `The title of product number ${at}`,
    price: 37 * at,
    inStock: true,
    updatedAt: new Date(1.7e12 + 1e8 * at).toISOString(),
  }))
}

/**
 * Returns all scenarios. They store the first of `valueTypes`, and each further type repeats the throughput rows.
 *
 * @param {{ valueTypes: Scenario['valueType'][], rate: number }} options
 * @returns {Scenario[]}
 */
export function scenariosOf({ valueTypes: [valueType, ...furtherTypes], rate }) {
  const mixed = { valueType, keyCount: 10_000, valueBytes: 100, keysPerCall: 1, writeShare: 0.2 }
  const writes = { ...mixed, writeShare: 1 }
  const large = { ...mixed, valueBytes: 1_024 }
  const closed = (prefix, workload, inFlight, parts) => {
    return { ...workload, name: `${prefix}${inFlight.toLocaleString('en')} in flight`, inFlight, parts }
  }
  const open = (prefix, workload, rate, part) => {
    return { ...workload, name: `${prefix}${rate.toLocaleString('en')} per second`, rate, parts: [part] }
  }
  const partsAt = (inFlight) => ['throughput', 'security', ...(inFlight <= 64 ? ['counts'] : [])]
  const concurrencies = [1, 64, 1_024]
  const throughput = [
    ...concurrencies.map((inFlight) => closed('', mixed, inFlight, partsAt(inFlight))),
    ...concurrencies.map((inFlight) => closed('writes, ', writes, inFlight, [...partsAt(inFlight), 'acks'])),
  ]
  return [
    ...throughput.flatMap((row) => [
      row,
      ...furtherTypes.map((type) => ({ ...row, name: `${row.name}, ${type}`, valueType: type, parts: ['throughput'] })),
    ]),
    ...[64, 1_024].map((inFlight) => closed('1 KiB, ', large, inFlight, ['large'])),
    ...[1, 10, 100].map((kB) => {
      const rows = { ...mixed, valueType: 'json', hasRows: true, valueBytes: 1_000 * kB, keyCount: 200 }
      return closed(`${kB} kB, `, rows, 16, ['values'])
    }),
    closed('100 keys, ', { ...mixed, keysPerCall: 100 }, 64, ['batch']),
    closed('rate limiter, writes, ', { ...writes, operation: 'limit' }, 64, ['operations']),
    closed('hash increments, writes, ', { ...writes, operation: 'increment' }, 64, ['operations']),
    open('', mixed, rate, 'latency'),
    open('writes, ', writes, rate, 'latency'),
    ...[750, 5_000].map((rate) => open('100,000 keys, ', { ...mixed, keyCount: 100_000 }, rate, 'cpu')),
  ]
}
