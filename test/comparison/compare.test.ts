import { test } from '#tap'
import { streamOf } from '../sim/replication/streams.ts'
import { type CompareOptions, compare, findingsOf } from './compare.ts'
import { allRows, gateRows, isSimulated, nameOf, type Row, releaseRows, valuesOf } from './rows.ts'

type Values = (seed: number) => number

const [gate, release] = [gateRows(), releaseRows()]
const healthy = allRows[0] as Row
const crash: Row = { ...healthy, fault: 'crash' }
const real: Row = { ...healthy, path: 'POST' }
const noisy = (mean: number, stream: string) => (seed: number) => mean + 40 * (streamOf(seed, stream)() - 0.5)

function compared(row: Row, kind: string, [release, build]: [Values, Values], options: CompareOptions = {}) {
  const sideOf = (values: Values) => ({ run: async (_: Row, seed: number) => ({ [`get: ${kind}`]: values(seed) }) })
  return compare(row, { release: sideOf(release), build: sideOf(build) }, { differences: [], ...options })
}

test('a figure is a finding only if it is worse than chance explains', async (t) => {
  const cases: [name: string, row: Row, kind: string, values: [Values, Values], findings: number][] = [
    ['fewer bytes', healthy, 'bytes', [() => 1_000, () => 500], 0],
    ['a few more bytes', healthy, 'bytes', [() => 1_000, () => 1_020], 0],
    ['a tenth more bytes', healthy, 'bytes', [() => 1_000, () => 1_100], 1],
    ['a machine of half the speed', healthy, 'CPU ms', [() => 1_000, () => 2_000], 0],
    ['four times the CPU time', healthy, 'CPU ms', [() => 1_000, () => 4_000], 1],
    ['half a round trip more', crash, 'median trips', [() => 1, () => 1.5], 1],
    ['one new failure on a healthy fleet', healthy, 'failed', [() => 0, (seed) => Number(seed === 1)], 1],
    ['one new failure under a fault', crash, 'failed', [() => 0, (seed) => Number(seed === 1)], 0],
    ['a new failure that recurs', crash, 'failed open', [() => 0, (seed) => seed % 2], 1],
    ['more loads despite noise', crash, 'loads', [noisy(100, 'a'), noisy(160, 'b')], 1],
    ['another result', healthy, 'results', [() => 7, () => 3], 1],
    ['results that vary in the release too', healthy, 'results', [(seed) => seed, () => 3], 0],
    ['one stall of a real machine', real, 'failed', [() => 0, (seed) => (seed === 1 ? 50 : 0)], 0],
    ['one new failure in every real run', real, 'failed', [() => 0, () => 1], 1],
    ['twice the real connections', real, 'connections', [() => 10, () => 20], 1],
  ]
  for (const [name, row, kind, values, findings] of cases)
    t.equal(findingsOf(await compared(row, kind, values)).length, findings, name)
})

test('a new failure counts even if only a further seed shows it', async (t) => {
  const release = { run: async () => ({ 'get: bytes': 100, 'get: failed': 0 }) }
  const run = async (_: Row, seed: number) => ({
    'get: bytes': seed === 1 ? 200 : 0,
    'get: failed': Number(seed === 2),
  })
  t.match(findingsOf(await compare(healthy, { release, build: { run } }, { differences: [] })), [/^get: failed/])
})

test('noise alone gives no finding in 1,000 rows, and needs few seeds', async (t) => {
  let [findings, seeds] = [0, 0]
  for (let at = 0; at < 1_000; at++) {
    const result = await compared(crash, 'loads', [noisy(30, `a${at}`), noisy(30, `b${at}`)])
    findings += findingsOf(result).length
    seeds += result.seeds
  }
  t.equal(findings, 0)
  t.ok(seeds < 2_000, `${seeds} seeds`)
})

test('an intended difference hides only what it covers, up to its bound', async (t) => {
  const isExcused = async (row: Row, factor: number) => {
    const covers = ({ fault }: Row) => fault === 'crash'
    const differences = [{ name: 'a', reason: 'b', covers, boundOf: (release: number) => factor * release }]
    return findingsOf(await compared(row, 'bytes', [() => 10, () => 90], { differences })).length === 0
  }
  t.ok(await isExcused(crash, 9))
  t.notOk(await isExcused(crash, 8))
  t.notOk(await isExcused(crash, Number.POSITIVE_INFINITY))
  t.notOk(await isExcused(healthy, 9))
})

test('every program runs with the default settings on a healthy fleet', async (t) => {
  const programsOf = (rows: readonly Row[]) => new Set(rows.map(({ program }) => program))
  const isDefault = (row: Row) => /no fault, .*, direct, no failOpen, default timeout, 2 copies/.test(nameOf(row))
  t.strictSame(programsOf(gate.filter(isDefault)), programsOf(allRows.filter(isSimulated)))
  t.strictSame(programsOf(release.filter(isDefault)), programsOf(allRows))
})

test('the gate has every pair of values that the simulator can run, and the release step has all', async (t) => {
  const pairsIn = (rows: readonly Row[]) =>
    new Set(rows.map(valuesOf).flatMap((values) => values.flatMap((one) => values.map((other) => `${one}/${other}`))))
  t.equal(pairsIn(gate).size, pairsIn(allRows.filter(isSimulated)).size)
  t.ok(gate.every(isSimulated))
  t.equal(pairsIn(release).size, pairsIn(allRows).size)
})
