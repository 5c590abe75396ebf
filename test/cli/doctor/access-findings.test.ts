import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { accessFindings } from '#cli/doctor/access-findings.js'
import { diagnose, type Evidence, strictFindings } from '#cli/doctor/diagnosis.js'
import { gatherEvidence } from '#cli/doctor/evidence.js'
import type { AccessStats } from '#cli/fleet/node-api.js'
import { unrestricted } from '#node/auth/principal.js'
import { lineOf } from '#node/auth/token-list.js'
import type { CacheNode } from '#node/index.js'
import { accessOf } from '#node/status.js'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { addNode, agree } from '../../integration/in-process-fleet.ts'
import { statsWith, surveyOf, topologyOf } from '../fleet/topologies.ts'

const off = { hasTls: false, hasCa: false, isTlsMutual: false, isTlsOptional: false, isInsecure: false }
const guarded = { ...off, isExposed: true, servesAnonymous: false, hasTokens: true, tokensDigest: 'one' }
const { tokensDigest: _digest, ...hidden } = guarded

/** Returns the findings about access, each as its level, its code and its text. */
function findingsIn(evidence: Evidence, { isStrict = true } = {}): string[] {
  const findings = isStrict ? strictFindings(diagnose(evidence), evidence) : diagnose(evidence)
  return findings.filter(({ code }) => /access/.test(code)).map(({ level, code, text }) => `${level} ${code}: ${text}`)
}

function fleetOf(a: AccessStats, b: AccessStats, c: AccessStats): Evidence {
  const nodes = Object.entries({ a, b, c })
  const members = nodes.map(([name]) => {
    const [url, view] = [`http://${name}.test`, topologyOf(name, { a: 'alive', b: 'alive', c: 'alive' })]
    return { name, url, target: { url }, status: 'alive' as const, view, silence: undefined }
  })
  const stats = new Map(
    nodes.map(([name, access]) => [name, statsWith({ caches: {}, bytes: 1, memoryBytesMax: 100, access })]),
  )
  return { survey: surveyOf(members), stats, health: new Map() }
}

test('a setting that differs is a notice, which --strict turns into a problem', async (t) => {
  t.strictSame(findingsIn(fleetOf(guarded, guarded, guarded)), [])
  const local = { ...guarded, isExposed: false }
  for (const [change, text] of [
    [{ hasTokens: false }, 'RINGHOLD_TOKENS is set on a, b, but not on c'],
    [{ tokensDigest: 'two' }, 'the access tokens in RINGHOLD_TOKENS differ between nodes: (a, b) vs. (c)'],
    [{ hasTls: true }, 'RINGHOLD_TLS_CERT is set on c, but not on a, b'],
    [{ hasCa: true }, 'RINGHOLD_TLS_CA is set on c, but not on a, b'],
    [{ isTlsMutual: true }, 'RINGHOLD_TLS_MUTUAL is set on c, but not on a, b'],
    [{ isTlsOptional: true }, 'RINGHOLD_TLS_OPTIONAL is set on c, but not on a, b'],
    [{ isInsecure: true }, 'RINGHOLD_INSECURE is set on c, but not on a, b'],
  ] as const) {
    const fleet = fleetOf(local, local, { ...local, ...change })
    t.strictSame(findingsIn(fleet, { isStrict: false }), [`notice access-differs: ${text}`])
    t.strictSame(findingsIn(fleet), [`problem access-differs: ${text}`])
  }
})

test('a difference names every node, also in a large fleet', async (t) => {
  const stats = new Map(
    [...'abcdefghij'].map((name) => [name, statsWith({ access: { ...guarded, hasTls: name < 'f' } })]),
  )
  t.match(accessFindings(stats), [{ text: 'is set on a, b, c, d, e, but not on f, g, h, i, j' }])
})

test('without the admin permission, --strict says that it has not compared the files', async (t) => {
  const fleet = fleetOf(hidden, hidden, hidden)
  t.strictSame(findingsIn(fleet, { isStrict: false }), [])
  t.match(findingsIn(fleet), [/^notice access-unchecked: .* a, b and c were not compared/])
  t.match(findingsIn(fleetOf(guarded, guarded, hidden)), [/^problem .* \(a, b\) vs\. \(c\)$/, /unchecked/])
})

test('one open node among closed ones fails --strict even without the admin permission', async (t) => {
  const [finding] = findingsIn(fleetOf(hidden, hidden, { ...hidden, servesAnonymous: true }))
  t.equal(finding, 'problem access-differs: clients without an access token are served by c, but not by a, b')
})

test('a fleet that is open on purpose gets a notice, unless it listens only on loopback', async (t) => {
  for (const [change, text] of [
    [{ servesAnonymous: true }, /^notice open-access: .* serve clients without an access token: a, b and c$/],
    [{ isInsecure: true }, /^notice open-access: .* admit peers without the secret: a, b and c$/],
  ] as const) {
    const [open, local] = [true, false].map((isExposed) => ({ ...guarded, ...change, isExposed }))
    t.match(findingsIn(fleetOf(open as AccessStats, open as AccessStats, open)), [text])
    t.strictSame(findingsIn(fleetOf(local as AccessStats, local as AccessStats, local)), [])
  }
})

test('real nodes report their files, also after a reload, and only to the general admin permission', async (t) => {
  const folder = t.testdir()
  const permissions = { ops: 'admin', shop: 'write', stock: 'stock:admin' }
  const lines = Object.entries(permissions).map(([name, word]) => lineOf(name, name, [word]))
  const nodes: CacheNode[] = []
  // The digest must not depend on the secrets, which differ during a rotation.
  const secrets = ['the-secret-of-this-test', 'the-next-secret-of-this-test']
  for (const [at, name] of ['n1', 'n2'].entries()) {
    writeFileSync(join(folder, name), lines.join('\n'))
    const own = secrets.slice(0, at + 1).reverse()
    nodes.push(await addNode(t, nodes, name, { secrets: own, tokens: join(folder, name) }))
  }
  await agree(nodes)
  const [first, second] = nodes as [CacheNode, CacheNode]
  const evidenceOf = (token: string) => gatherEvidence([first.clientUrl], { timeoutMs: patienceMs, token })
  const rewrite = async (...kept: string[]) => {
    writeFileSync(join(folder, 'n2'), kept.join('\n'))
    await second.authorizer.files?.reload(pino({ level: 'silent' }))
  }
  t.strictSame(findingsIn(await evidenceOf('ops')), [])
  for (const token of ['shop', 'stock'])
    t.strictSame((await evidenceOf(token)).stats.get('n1')?.access, { ...hidden, isExposed: false }, token)

  await rewrite(lines[0] as string)
  t.match(findingsIn(await evidenceOf('ops')), [/^problem .* differ between nodes: \(n1\) vs\. \(n2\)$/])
  const refused = diagnose(await evidenceOf('shop')).find(({ code }) => code === 'unreachable')
  t.match(refused, {
    level: 'problem',
    nodes: ['n2'],
    text: /^n2 refuses this command/,
    advice: /RINGHOLD_TOKENS differs/,
  })

  const mutual = { cert: '', key: '', ca: '', isMutual: true, isOptional: false }
  for (const [line, tls, servesAnonymous] of [
    ['anonymous none', undefined, false],
    ['anonymous pages:read', undefined, true],
    ['anonymous admin', mutual, false],
    ['anonymous admin', { ...mutual, isOptional: true }, true],
  ] as const) {
    await rewrite(line)
    const source = { config: { ...second.config, tls }, authorizer: second.authorizer, isExposed: true }
    t.match(accessOf(source, unrestricted), { servesAnonymous }, line)
  }
})
