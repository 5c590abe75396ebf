import type { Operation } from '#chaos/operation.ts'
import { perSecond } from '#chaos/per-second.ts'
import { checkRegisters, countViolations, type ViolationKind } from '#chaos/register-checker.ts'
import { checkSet } from '#chaos/set-checker.ts'
import { Stage } from '#chaos/stage.ts'
import { test } from '#tap'

type Row = [
  kind: Operation['kind'],
  beganMs: number,
  endedMs: number,
  value?: string | undefined,
  version?: number | undefined,
]

function operation([kind, beganMs, endedMs, value, version]: Row, more: Partial<Operation> = {}): Operation {
  const base = { kind, key: 'k', dueMs: beganMs, beganMs, endedMs, value, version, copies: 2, code: undefined }
  return { ...base, result: 'done', ...more }
}

const histories: readonly (readonly [why: string, rows: readonly Row[], offences: readonly ViolationKind[]])[] = [
  [
    'a read sees the last write',
    [
      ['set', 0, 1, 'a', 1],
      ['get', 2, 3, 'a', 1],
    ],
    [],
  ],
  [
    'a read during a write may see the old or the new value',
    [
      ['set', 0, 1, 'a', 1],
      ['set', 2, 5, 'b', 2],
      ['get', 3, 4, 'a', 1],
      ['get', 3, 4, 'b', 2],
    ],
    [],
  ],
  [
    'a read after a write must not see the previous value',
    [
      ['set', 0, 1, 'a', 1],
      ['set', 2, 3, 'b', 2],
      ['get', 4, 5, 'a', 1],
    ],
    ['stale'],
  ],
  [
    'a read must not see an older version than an earlier read',
    [
      ['set', 0, 1, 'a', 1],
      ['set', 2, 9, 'b', 2],
      ['get', 3, 4, 'b', 2],
      ['get', 5, 6, 'a', 1],
    ],
    ['stale'],
  ],
  [
    'a miss before any write is valid',
    [
      ['get', 0, 1],
      ['set', 2, 3, 'a', 1],
    ],
    [],
  ],
  [
    'a miss after a write is a false miss',
    [
      ['set', 0, 1, 'a', 1],
      ['get', 2, 3],
    ],
    ['false-miss'],
  ],
  [
    'a later write must get the higher version',
    [
      ['set', 0, 1, 'a', 5],
      ['set', 2, 3, 'b', 4],
    ],
    ['overtaken'],
  ],
  [
    'concurrent writes may be ordered either way',
    [
      ['set', 0, 3, 'a', 5],
      ['set', 1, 2, 'b', 4],
    ],
    [],
  ],
  [
    'a value that was never written is wrong',
    [
      ['set', 0, 1, 'a', 1],
      ['get', 2, 3, 'x', 2],
    ],
    ['wrong'],
  ],
  [
    'one version has one value',
    [
      ['set', 0, 1, 'a', 1],
      ['set', 0, 1, 'b', 2],
      ['get', 2, 3, 'a', 2],
    ],
    ['wrong'],
  ],
]

test('the register checker accepts linearizable histories and reports violations', async (t) => {
  for (const [why, rows, offences] of histories) {
    const violations = checkRegisters(rows.map((row) => operation(row)))
    t.same(
      violations.map(({ offence }) => offence),
      offences,
      why,
    )
  }
  const unsure = operation(['set', 0, 1, 'a'], { result: 'unknown' })
  t.same(
    checkRegisters([unsure, operation(['get', 2, 3, 'a', 7]), operation(['get', 4, 5, 'a', 7])]),
    [],
    'a write with an unknown result may be visible',
  )
})

test('the set checker finds lost, resurrected and phantom values', async (t) => {
  const read = (value?: string, version?: number) => [operation(['get', 90, 91, value, version])]
  const set = operation(['set', 0, 1, 'a', 1])
  const later = operation(['set', 2, 3, 'b', 2])
  const deleted = operation(['delete', 4, 5])
  const clean = { lost: [], resurrected: [], phantoms: [], unread: [] }
  t.same(checkSet([set], read('a', 1)), clean)
  t.same(checkSet([set], read()), { ...clean, lost: ['k'] })
  t.same(checkSet([set, later], read('a', 1)), { ...clean, lost: ['k'] })
  t.same(checkSet([set, deleted], read()), clean)
  t.same(checkSet([set, deleted], read('a', 1)), { ...clean, resurrected: ['k'] })
  t.same(
    checkSet([set, { ...deleted, result: 'unknown' }], read('a', 1)),
    clean,
    'a delete with an unknown result may have had no effect',
  )
  t.same(checkSet([set], read('x', 9)), { ...clean, phantoms: ['k'] })
  t.same(checkSet([set], [operation(['get', 90, 91], { result: 'unknown' })]), { ...clean, unread: ['k'] })
})

test('operations are grouped by their scheduled second, and latency includes the delay before they start', async (t) => {
  const stale = operation(['get', 1_500, 1_510, 'a', 1])
  const late = operation(['get', 1_200, 1_900, 'a', 1], { dueMs: 100 })
  const failed = operation(['set', 10, 20, 'b'], { result: 'failed' })
  const operations = [operation(['set', 0, 1, 'a', 1]), failed, late, stale, operation(['get', 1_100, 1_101])]
  const seconds = perSecond(operations, [{ offence: 'stale', operation: stale, floor: 2 }], (fromMs) => fromMs / 1_000)
  t.match(seconds, [
    { second: 0, success: 2, miss: 0, wrong: 0, failed: 1, p99Ms: 1_800, othersCores: 0 },
    { second: 1, success: 0, miss: 1, wrong: 1, failed: 0, othersCores: 1 },
  ])
  t.same(countViolations([]), { wrong: 0, stale: 0, 'false-miss': 0, overtaken: 0 })
})

test('the check of copies waits only if it is given time, and fails if a surplus copy stays', async (t) => {
  const stage = new Stage({ isLong: false, seed: 1, log: () => {} })
  t.teardown(() => stage.end())
  /** Returns a fleet of two nodes with one key, whose replica reports a second entry a number of times. */
  const fleetOf = (times: number) => {
    const report = (coordinated: number, replicas: number) => ({
      copies: { entries: { coordinated, replicas, strays: 0 } },
    })
    return { copies: 2, reports: async () => [report(1, 0), report(0, times-- > 0 ? 2 : 1)] } as never
  }
  await stage.checkCopies(fleetOf(1), 1)
  await stage.checkCopies(fleetOf(1), 1, 60_000)
  await stage.checkCopies(fleetOf(Number.POSITIVE_INFINITY), 1, 300)
  t.strictSame(
    stage.checks.map(({ isKept }) => isKept),
    [false, true, false],
  )
})
