import { ringOf } from '@ringhold/sdk/internal/protocol'
import { summaryOf } from '#cli/commands/doctor.js'
import { snapshotOf } from '#cli/console/fleet-snapshot.js'
import { diagnose, type Evidence, strictFindings } from '#cli/doctor/diagnosis.js'
import { isProblem } from '#cli/doctor/finding.js'
import { survivalOf, survivalSentences } from '#cli/doctor/survival.js'
import { test } from '#tap'
import { statsWith, surveyOf } from '../fleet/topologies.ts'

/** One node: its placement, and changes to its statistics. */
type Row = { readonly machine?: string | undefined; readonly zone?: string; readonly weight?: number } & Record<
  string,
  unknown
>

function fleetOf(rows: readonly Row[], copies = 2): Evidence {
  const members = rows.map(({ machine = '', zone = machine, weight = 1, url }, at) => {
    return {
      name: `n${at + 1}`,
      url: String(url ?? `http://n${at + 1}.test`),
      status: 'alive',
      incarnation: 1,
      zone,
      weight,
    } as const
  })
  const facts = { fleet: 'test', ringSeed: 7, copies, tokens: 16_384, members }
  const ring = ringOf(facts).checksum
  const idle = { entries: 100, bytes: 10, memoryBytesMax: 100, uptimeMs: 60_000, caches: {} }
  const stats = rows.map((row, at) =>
    statsWith({ ...idle, node: `n${at + 1}`, placement: { machineBytes: 2 ** 40, ...row }, ...row }),
  )
  return {
    survey: surveyOf(
      members.map((each) => ({ ...each, target: each, silence: undefined, view: { ...facts, ring, node: each.name } })),
    ),
    stats: new Map(stats.map((each) => [each.node, each])),
    health: new Map(),
  }
}

const on = (machines: string, more: Row = {}): Row[] => [...machines].map((machine) => ({ machine, ...more }))
const reserved = (bytes: number): Row => ({ bytes: 85, caches: { carts: { bytes, settings: { memoryShare: 0.5 } } } })
const handover = (agoMs: number): Row => ({ copies: { incompleteHandovers: [{ node: 'n9', entries: 7, agoMs }] } })
const seedless: Row = { gossip: { lostSeeds: ['http://c:7101'] } }
const link = { from: 'n1', to: 'n2', url: 'http://b:7101', reason: 'silent' }

test('each risk names its cure, fails only a strict check, and is in the console', async (t) => {
  const rows: [Evidence, code: string, words: RegExp][] = [
    [fleetOf(on('ab'), 1), 'node-loss', /cost 5\d\.\d % .*RINGHOLD_COPIES/],
    [fleetOf(on('aa')), 'machine-loss', /100\.0 % .*two machines.*RINGHOLD_MACHINE/],
    [fleetOf(on('ab', seedless)), 'seeds-lost', /of n1 and n2 .*\(http:\/\/c:7101\).*RINGHOLD_SEEDS/],
    [fleetOf(on('aabc')), 'machine-loss', /machine a \(n1 and n2\) would cost 10\.\d % .*\(2 \+ 1 \+ 1\)/],
    [fleetOf(on('aabb', { zone: 'eu' })), 'machine-loss', /1[67]\.\d % .*Unset RINGHOLD_ZONE/],
    [fleetOf([...on('ab', { zone: 'x' }), ...on('ab', { zone: 'y' })]), 'machine-loss', /the same RINGHOLD_ZONE/],
    [
      fleetOf([...on('ab', { zone: 'x\n' }), ...on('c')]),
      'zone-loss',
      /zone "x\\n" .* 3[12]\.\d % .*zones have uneven/,
    ],
    [fleetOf([...on('a'), ...on('bc', { memoryBytesMax: 150 })]), 'weights-mismatch', /2 for 100 B, 3 for 150 B/],
    [fleetOf([...on('a'), ...on('b', { memoryBytesMax: 200, weight: 2 })]), 'weights-mismatch', /holds every key/],
    [fleetOf(on('abc', reserved(40))), 'no-reserved-memory', /memoryShare/],
    [fleetOf(on('ab', handover(1_000))), 'incomplete-handover', /n9 .* 14 entries/],
    [fleetOf(on('ab', { rejectedFiles: ['tokens'] })), 'file-rejected', /n1 and n2 .*revoked access tokens/],
    [fleetOf(on('ab', { rejectedFiles: ['secret'] })), 'file-rejected', /RINGHOLD_SECRET_FILE/],
    [fleetOf(on('ab', { rejectedFiles: ['tls'] })), 'file-rejected', /TLS/],
    [
      fleetOf(on('ab', { gossip: { stretch: 3, brokenLinks: [link] } })),
      'broken-link',
      /^n1 cannot reach n2 .*firewall/,
    ],
  ]
  for (const [fleet, code, words] of rows) {
    const findings = diagnose(fleet)
    t.strictSame(
      findings.map((each) => [each.code, each.level]),
      [[code, 'notice']],
    )
    t.match(`${findings[0]?.text} ${findings[0]?.advice}`, words)
    t.match(strictFindings(findings, fleet), [{ level: 'problem' }], code)
    const shown = snapshotOf(fleet.survey, new Map(), [...fleet.stats.values()], [], {
      refusals: [],
      gaps: { count: 0, lostNodes: [] },
    })
    t.strictSame(shown.risks, findings)
    t.match((shown.notices[0] ?? shown.condition).text, findings[0]?.text)
  }
})

test('an even, full or local fleet passes a strict check', async (t) => {
  const local = { machine: 'localhost', zone: '' }
  const rows: [Evidence, codes: string[]][] = [
    [fleetOf(on('aabb')), []],
    [fleetOf([{}, {}, {}]), []],
    [fleetOf(on('abc', { zone: 'eu', bytes: 65 })), []],
    [fleetOf(on('abc', { bytes: 70 })), ['no-spare-memory']],
    [fleetOf(on('ab', reserved(40))), []],
    [fleetOf(on('abc', reserved(30))), ['no-spare-memory']],
    [fleetOf(on('abc', reserved(50))), ['no-spare-memory']],
    [fleetOf([...on('a'), ...on('bc', { memoryBytesMax: 200, weight: 2 })]), []],
    [fleetOf(on('ab', { copies: { underReplicatedEntries: 20 } })), ['single-copies']],
    [fleetOf(on('ab', handover(3_600_000))), []],
    [fleetOf([local, local], 1), []],
    [fleetOf(on('ab', { gossip: { lostSeeds: [] } })), []],
    [fleetOf([local, { ...local, ...seedless }]), ['seeds-lost']],
    [fleetOf(on('abc', { ...local, ...reserved(40) })), ['no-reserved-memory']],
  ]
  for (const [at, [fleet, codes]] of rows.entries()) {
    const findings = strictFindings(diagnose(fleet), fleet)
    t.strictSame([findings.map(({ code }) => code), findings.some(isProblem)], [codes, false], `row ${at}`)
  }
})

test('a failed handshake with a seed is reported, and fails a strict check of a node that is alone', async (t) => {
  const rejected = { failedHandshakes: [{ url: 'https://c:7101', reason: 'UNABLE_TO_GET_ISSUER_CERT' }] }
  for (const [machines, level] of [
    ['a', 'problem'],
    ['ab', 'notice'],
  ] as const) {
    const fleet = fleetOf(on(machines, rejected))
    t.notOk(diagnose(fleet).some(isProblem))
    t.match(
      strictFindings(diagnose(fleet), fleet).find(({ code }) => code === 'handshake-failed'),
      { level, text: /https:\/\/c:7101.*UNABLE_TO_GET_ISSUER_CERT/, advice: /RINGHOLD_TLS_CA/ },
    )
  }
})

test('nodes that may together use more memory than their machine has are a notice, also in a strict check', async (t) => {
  const MiB = 2 ** 20
  const node = (memoryMiB: number, machine?: string, bootId?: string): Row => ({
    machine,
    bootId,
    machineBytes: 2_048 * MiB,
    memoryBytesMax: memoryMiB * MiB,
  })
  const times = (count: number, row: Row): Row[] => Array(count).fill(row)
  const rows: [title: string, Row[], reported: string[]][] = [
    ['just above the formula', times(2, node(696, 'a', 'x')), ['n1,n2']],
    ['just below the formula', times(2, node(695, 'a', 'x')), []],
    ['one node', [node(1_600, 'a', 'x')], ['n1']],
    ['two machines', [...times(2, node(700, 'a', 'x')), ...times(2, node(700, 'b', 'y'))], ['n1,n2', 'n3,n4']],
    ['hosts that share a name', [node(700, 'a', 'x'), node(700, 'a', 'y')], []],
    ['clones that share a boot ID', [node(700, 'a', 'x'), node(700, 'b', 'x')], []],
    ['containers of one host', times(2, node(700, undefined, 'x')), ['n1,n2']],
    ['a system without boot IDs', times(2, node(700, 'a')), ['n1,n2']],
    ['unknown machines', times(2, node(700)), []],
    ['the default local fleet', times(5, node(256, 'localhost', 'x')), []],
    ['the defaults of Compose', times(5, node(250, undefined, 'x')), []],
    ['a local fleet with more memory', times(5, node(257, 'localhost', 'x')), ['n1,n2,n3,n4,n5']],
    ['a local fleet with more nodes', times(6, node(256, 'localhost', 'x')), ['n1,n2,n3,n4,n5,n6']],
    ['default nodes on a named machine', times(4, node(256, 'a', 'x')), ['n1,n2,n3,n4']],
  ]
  for (const [title, nodes, reported] of rows) {
    const fleet = fleetOf(nodes)
    const found = strictFindings(diagnose(fleet), fleet).filter(({ code }) => code === 'machine-memory')
    t.strictSame(
      found.map(({ level, nodes }) => `${level} ${nodes}`),
      reported.map((names) => `notice ${names}`),
      title,
    )
  }
  t.match(
    diagnose(fleetOf(times(2, node(1_024, 'a', 'x')))).find(({ code }) => code === 'machine-memory'),
    { text: /machine a has 2\.00 GiB .* n1 and n2 may use 2\.74 GiB/, advice: /RINGHOLD_MEMORY .* 667MiB/ },
  )
})

test('a silent node counts for the machine whose address it shares with other nodes', async (t) => {
  const { survey, stats } = fleetOf(on('aaa', { url: 'http://10.0.0.5' }))
  const responding = new Map([...stats].filter(([name]) => name !== 'n1'))
  t.match(survivalSentences(survivalOf(survey, responding)).join(), 'Losing the only machine would cost all entries')
})

test('the prediction counts entries that lack their replica, and promises nothing for an unknown machine', async (t) => {
  const { survey, stats } = fleetOf([
    { machine: 'a', zone: 'x', copies: { underReplicatedEntries: 50 } },
    { zone: 'x' },
  ])
  t.strictSame(survivalSentences(survivalOf(survey, stats)), [
    'Losing a node would cost up to 25.0 % of the entries (n1), and the other nodes have enough memory.',
    'The cost of losing a machine is unknown, because RINGHOLD_MACHINE is not set on n2.',
    'Losing the only zone would cost all entries.',
  ])
})

test('the prediction promises nothing while a node is silent or copies are missing, and says why', async (t) => {
  const sentencesOf = (more: Row, silent?: string) => {
    const { survey, stats } = fleetOf(
      ['a', 'b', 'c'].map((machine) => ({ machine, url: `http://${machine}`, ...more })),
    )
    return survivalSentences(survivalOf(survey, new Map([...stats].filter(([name]) => name !== silent))))
  }
  t.strictSame(sentencesOf({}, 'n2'), [
    'The cost of losing a node is unknown, because n2 sent no statistics.',
    'The cost of losing a machine is unknown, because n2 sent no statistics.',
    'No availability zones are set (RINGHOLD_ZONE).',
  ])
  t.strictSame(sentencesOf({ copies: { underReplicatedTokens: 5 } }), [
    'Losing a node could cost entries now, because 15 ring tokens may be under-replicated.',
    'Losing a machine could cost entries now, because 15 ring tokens may be under-replicated.',
    'No availability zones are set (RINGHOLD_ZONE).',
  ])
})

test('missing copies and an unready node stay problems, with a broken link as their cause', async (t) => {
  const [missing] = diagnose(
    fleetOf(on('ab', { gossip: { brokenLinks: [link] }, copies: { underReplicatedTokens: 1 } })),
  )
  t.match(missing, { code: 'copies-missing', level: 'problem', text: /because n1 cannot reach n2/ })
  t.notMatch(missing?.advice, /memory/)
  const fleet = fleetOf(on('ab', { gossip: { brokenLinks: [{ ...link, reason: 'large-messages', waiting: 'n2' }] } }))
  const health = new Map([['n2', { unready: 'the node is joining', warnings: [], clockLeadMs: 0 }]])
  t.match(diagnose({ ...fleet, health })[0], { code: 'not-ready', text: /keeps n2 off the ring/, advice: /MTU/ })
})

test('a ready node that has been off the ring for more than a minute is a problem', async (t) => {
  const problemsAfter = (readyOffRingMs?: number) =>
    diagnose(fleetOf(on('ab', { gossip: { brokenLinks: [{ ...link, to: 'n9', waiting: 'n9', readyOffRingMs }] } })))
      .filter(isProblem)
      .map(({ code, nodes }) => `${code} ${nodes}`)
  t.strictSame([undefined, 60_000, 60_001].map(problemsAfter), [[], [], ['off-ring n9']])
})

test('a broken link hides a shortage of CPU only on the nodes whose probes it fails', async (t) => {
  const slowNodes = (broken: object) =>
    diagnose(fleetOf(on('abc', { gossip: { stretch: 3, brokenLinks: [broken] } })))
      .filter(({ code }) => code === 'too-slow')
      .flatMap(({ nodes }) => nodes)
  t.strictSame(slowNodes(link), ['n3'])
  t.strictSame(slowNodes({ ...link, waiting: 'n2' }), ['n1', 'n3'])
})

test('the summary counts entries that lack a copy, even if they are too few for a finding', async (t) => {
  const fleet = fleetOf(on('abc', { copies: { underReplicatedEntries: 9 } }))
  t.match(summaryOf(fleet, diagnose(fleet)), /^No problems found.* 27 entries lack a copy/)
  t.match(summaryOf(fleetOf(on('abc')), []), /all keys are fully replicated/)
})
