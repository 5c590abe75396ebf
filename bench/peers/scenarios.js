/** The number of keys in every scenario. The scenarios cover 80% reads, writes only, and batch reads of 100 keys. */
export const keyCount = 10_000

/** @typedef {{ name: string, inFlight: number, valueBytes: number, keysPerCall: number, writeShare: number }} Scenario */

const mixed = { valueBytes: 100, keysPerCall: 1, writeShare: 0.2 }
const writes = { ...mixed, writeShare: 1 }
const usual = [
  { ...mixed, name: '1 in flight', inFlight: 1 },
  { ...mixed, name: '64 in flight', inFlight: 64 },
  { ...mixed, name: '1,024 in flight', inFlight: 1_024 },
]
const hundred = { ...mixed, name: '100 keys, 64 in flight', inFlight: 64, keysPerCall: 100 }

/** The scenarios for each replication factor. */
export const scenarios = {
  /** @type {readonly Scenario[]} */
  2: [
    ...usual,
    { ...writes, name: 'writes, 1 in flight', inFlight: 1 },
    { ...writes, name: 'writes, 64 in flight', inFlight: 64 },
    { ...writes, name: 'writes, 1,024 in flight', inFlight: 1_024 },
    hundred,
  ],
  /** @type {readonly Scenario[]} */
  1: [
    ...usual,
    { ...mixed, name: '1 KiB, 64 in flight', inFlight: 64, valueBytes: 1_024 },
    { ...mixed, name: '1 KiB, 1,024 in flight', inFlight: 1_024, valueBytes: 1_024 },
    hundred,
  ],
}
