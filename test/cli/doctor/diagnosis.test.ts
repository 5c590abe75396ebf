import type { Status } from '@ringhold/sdk/internal/membership'
import { diagnose, type Evidence, strictFindings } from '#cli/doctor/diagnosis.js'
import type { NodeHealth } from '#cli/fleet/node-api.js'
import type { SurveyedMember } from '#cli/fleet/survey.js'
import { test } from '#tap'
import { statsWith, surveyOf, topologyOf } from '../fleet/topologies.ts'

const names = ['a', 'b', 'c']
const alive: Record<string, Status> = { a: 'alive', b: 'alive', c: 'alive' }

function memberOf(name: string, more: Partial<SurveyedMember> = {}): SurveyedMember {
  return {
    name,
    url: `http://${name}.test`,
    target: { url: `http://${name}.test` },
    status: 'alive',
    view: topologyOf(name, alive),
    silence: undefined,
    ...more,
  }
}

const healthyStats = {
  bytes: 10,
  uptimeMs: 30_000,
  memoryBytesMax: 100,
  caches: { default: {}, users: { settings: { ttlMs: 1 } } },
}
const healthyReport: NodeHealth = { unready: undefined, warnings: [], clockLeadMs: 0 }

interface Changes {
  readonly member?: Partial<SurveyedMember>
  readonly stats?: object
  readonly health?: Partial<NodeHealth>
}

/** Returns the responses of a healthy three-node fleet, with the given changes applied to node c. */
function fleetWhere({ member, stats, health }: Changes = {}): Evidence {
  const ofC = (name: string, changes: object = {}) => (name === 'c' ? changes : {})
  return {
    survey: surveyOf(names.map((name) => memberOf(name, ofC(name, member)))),
    stats: new Map(names.map((name) => [name, statsWith({ ...healthyStats, ...ofC(name, stats) })])),
    health: new Map(names.map((name) => [name, { ...healthyReport, ...ofC(name, health) }])),
  }
}

test('a long wait for memory is a problem while it lasts and a notice afterwards', async (t) => {
  const findingsWith = (waitedMs: number, longWaits: number) =>
    diagnose(fleetWhere({ stats: { accounts: { input: { waitedMs, longWaits } } } }))
  t.strictSame(findingsWith(3_900, 0), [])
  const text = 'large requests wait for input buffer memory on c, the oldest for 7 s so far'
  t.match(findingsWith(7_000, 1), [{ code: 'memory-waits', level: 'problem', nodes: ['c'], text }])
  t.match(findingsWith(0, 2), [{ code: 'memory-waits', level: 'notice', text: /^2 requests have waited 4 s or more/ }])
})

test('a failed assertion is a problem', async (t) => {
  const findings = diagnose(fleetWhere({ stats: { failedAssertions: 1 } }))
  t.match(findings, [{ code: 'failed-assertions', level: 'problem', nodes: ['c'] }])
})

test('a healthy fleet has no findings', async (t) => {
  t.strictSame(diagnose(fleetWhere()), [])
})

test('a node that has just started is not reported as short of CPU', async (t) => {
  t.strictSame(diagnose(fleetWhere({ stats: { uptimeMs: 29_999, gossip: { stretch: 3 } } })), [])
})

test('the refused commands of all nodes add up to one notice', async (t) => {
  const fleet = fleetWhere({ stats: { refusedCommands: { sadd: 2, zadd: 1 } } })
  const stats = new Map(fleet.stats).set('a', statsWith({ ...healthyStats, refusedCommands: { zadd: 4 } }))
  const [finding, ...others] = diagnose({ ...fleet, stats })
  t.match(finding, { code: 'commands-refused', level: 'notice', nodes: ['a', 'c'], text: /: zadd \(5\), sadd \(2\)$/ })
  t.strictSame(others, [])
  t.strictSame(diagnose(fleetWhere({ stats: { refusedCommands: {} } })), [])
})

test('a refused WATCH, and a transaction that does not fit its watch, come with their cure', async (t) => {
  for (const code of ['watch:keys', 'watch:exec'])
    t.match(diagnose(fleetWhere({ stats: { refusedCommands: { [code]: 1 } } })), [{ advice: /WATCH .* one hash tag/ }])
})

test('a strict check fails if the statistics of a node are missing', async (t) => {
  const fleet = fleetWhere()
  t.strictSame(strictFindings([], fleet), [])
  const stats = new Map([...fleet.stats].slice(0, 2))
  t.match(strictFindings([], { ...fleet, stats }), [{ level: 'problem', nodes: ['c'] }])
})

test('each kind of problem produces one finding with advice', async (t) => {
  const view = undefined
  const joiningWith = (replicas: number): Changes => ({
    health: { unready: 'the node is joining' },
    stats: { status: 'joining', copies: { entries: { replicas } } },
  })
  const rows: [Changes, code: string, level: string, text: RegExp][] = [
    [{ member: { status: 'dead', view } }, 'dead', 'problem', /^c is dead$/],
    [
      { member: { view, silence: 'ENOTFOUND' } },
      'unreachable',
      'problem',
      /c is not responding at http:\/\/c.test: ENOTFOUND/,
    ],
    [{ member: { view: topologyOf('c', { c: 'alive' }) } }, 'rings-differ', 'problem', /ring checksums differ/],
    [{ stats: { copies: { underReplicatedTokens: 7 } } }, 'copies-missing', 'problem', /^7 of 16384 ring tokens/],
    [{ health: { unready: 'the node is fenced' } }, 'not-ready', 'problem', /c is not ready: the node is fenced/],
    [joiningWith(0), 'not-ready', 'problem', /^c is not ready: the node is joining$/],
    [joiningWith(1_200), 'not-ready', 'problem', /^c is being filled .* 1,200 entries so far$/],
    [{ health: { warnings: ['cannot resolve x: set Y'] } }, 'advertised-name', 'problem', /^c: cannot resolve x$/],
    [{ health: { clockLeadMs: 60_000 } }, 'clocks-apart', 'problem', /clock skew: c is 60.00 s ahead of a/],
    [{ stats: { bytes: 95 } }, 'memory-full', 'notice', /^c is using 95.0 %/],
    [{ stats: { release: '1.1.0' } }, 'releases-differ', 'notice', /1.0.0 \(a, b\); 1.1.0 \(c\)/],
    [{ stats: { caches: { users: { settings: { ttlMs: 2 } } } } }, 'caches-differ', 'problem', /\(a, b\) vs\. \(c\)/],
    [{ stats: { gossip: { stretch: 3 } } }, 'too-slow', 'problem', /^c is short of CPU/],
    [{ stats: { refusedCommands: { 'script:limit': 2 } } }, 'script-limit', 'notice', /^2 calls of Lua scripts/],
    [{ stats: { oversizedWrites: 3 } }, 'oversized-writes', 'notice', /^3 writes were refused as too large/],
    [{ stats: { keptDefaultTtls: { db1: 3 } } }, 'default-ttl-kept', 'notice', /^EXPIRE NX has failed .*: db1$/],
  ]
  for (const [changes, code, level, text] of rows) {
    const [finding, ...others] = diagnose(fleetWhere(changes))
    t.match(finding, { code, level, text, advice: /^[A-Z].+\.$/ }, code)
    t.strictSame(others, [], code)
  }
})

test('too few nodes for the replication factor is a notice, and suppresses the under-replication finding', async (t) => {
  const single = { a: 'alive' } as const
  const members = [memberOf('a', { view: topologyOf('a', single) })]
  const stats = new Map([['a', statsWith({ ...healthyStats, copies: { underReplicatedTokens: 9 } })]])
  const findings = diagnose({ survey: surveyOf(members), stats, health: new Map([['a', healthyReport]]) })
  t.match(findings, [{ code: 'too-few-nodes', level: 'notice' }])
  t.equal(findings.length, 1)
})
