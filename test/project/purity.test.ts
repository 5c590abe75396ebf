/**
 * Checks the sources of the pure core: these folders must not use clocks, randomness or I/O. The ring must also import
 * nothing from outside its folder, because k6 and browsers load it unchanged.
 */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { dirname, join, normalize } from 'node:path'
import { fileURLToPath } from 'node:url'
import ts from 'typescript'
import { test } from '#tap'

const root = fileURLToPath(new URL('../../', import.meta.url))

const ring = 'sdk/src/ring'
const operations = 'services/cache-node/src/operations'
const pure = [
  ring,
  'sdk/src/protocol',
  'sdk/src/membership',
  'sdk/src/fleet/router.ts',
  'services/cache-node/src/config/caches.ts',
  'services/cache-node/src/observability',
  'services/cache-node/src/leases',
  'services/cache-node/src/membership',
  'services/cache-node/src/memory/sizes.ts',
  'services/cache-node/src/node-core.ts',
  operations,
  ...[
    'broker',
    'exchange',
    'grants',
    'interest',
    'keyspace',
    'message',
    'pattern',
    'remote-broker',
    'subscriptions',
  ].map((name) => `services/cache-node/src/pubsub/${name}.ts`),
  'services/cache-node/src/replication',
  'services/cache-node/src/scans/glob.ts',
  'services/cache-node/src/scans/scan.ts',
  'services/cache-node/src/store',
  'services/cache-node/src/watches',
]
/** The parts of `operations/` that load Lua, and that schedule and log scripts. The pure parts must not import them. */
const shells = [
  ...['runtime.ts', 'sandbox.ts', 'script.ts'].map((name) => `${operations}/lua/${name}`),
  ...['fairness.ts', 'script-host.ts', 'script-log.ts', 'time.ts'].map((name) => `${operations}/scripts/${name}`),
]
const purePackages = /^@ringhold\/sdk\/(ring|internal\/(protocol|membership))$/

/** Globals that read the time, generate randomness, schedule work or perform I/O. */
const impure = new Set([
  ...['Date', 'performance', 'process', 'require', 'globalThis', 'fetch', 'crypto', 'WebSocket', 'console'],
  ...['setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask'],
])

/** APIs that some JavaScript runtimes lack, or whose results differ between runtimes. */
const unportable = new Set(['Buffer', 'TextEncoder', 'TextDecoder', 'BigInt', 'URL', 'localeCompare', 'Intl'])
const exactMath = new Set(['imul', 'ceil', 'floor', 'max', 'min', 'abs', 'trunc', 'clz32'])

interface Source {
  readonly path: string
  readonly text: string
}

/** Returns one message for each impurity in a source file. Comments and string literals are ignored. */
function offences({ path, text }: Source): string[] {
  const found: string[] = []
  const file = ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true)
  const visit = (node: ts.Node): void => {
    if (ts.isIdentifier(node) && impure.has(node.text) && !isMemberName(node))
      found.push(`${path} mentions ${node.text}`)
    if (ts.isIdentifier(node) && node.text === 'Math' && !isUsedPurely(node)) found.push(`${path} mentions Math.random`)
    if (ts.isMetaProperty(node)) found.push(`${path} mentions ${node.getText()}`)
    if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword) {
      found.push(`${path} imports dynamically`)
    }
    if ((ts.isImportDeclaration(node) || ts.isExportDeclaration(node)) && node.moduleSpecifier) {
      const specifier = (node.moduleSpecifier as ts.StringLiteral).text
      if (!isPureImport(path, specifier)) found.push(`${path} imports ${specifier}`)
    }
    ts.forEachChild(node, visit)
  }
  visit(file)
  return found
}

/** Returns whether an identifier is only a property or method name, as in `store.fetch`, and therefore not a global. */
function isMemberName(name: ts.Identifier): boolean {
  const use = name.parent
  if (ts.isPropertyAccessExpression(use)) return use.name === name
  return (
    (ts.isMethodDeclaration(use) || ts.isPropertyAssignment(use) || ts.isPropertySignature(use)) && use.name === name
  )
}

/** Returns whether `Math` is used to access a member other than `random`. Passing `Math` around counts as impure. */
function isUsedPurely(math: ts.Identifier): boolean {
  const use = math.parent
  return ts.isPropertyAccessExpression(use) && use.expression === math && use.name.text !== 'random'
}

/** Returns one message for each construct that would fail or give different results in k6 or browsers. */
function portabilityOffences({ path, text }: Source): string[] {
  const found: string[] = []
  const visit = (node: ts.Node): void => {
    if (ts.isIdentifier(node) && unportable.has(node.text)) found.push(`${path} mentions ${node.text}`)
    if (ts.isBigIntLiteral(node)) found.push(`${path} has the bigint ${node.text}`)
    if (ts.isPropertyAccessExpression(node) && node.expression.getText() === 'Math' && !exactMath.has(node.name.text)) {
      found.push(`${path} uses Math.${node.name.text}`)
    }
    if ((ts.isImportDeclaration(node) || ts.isExportDeclaration(node)) && node.moduleSpecifier) {
      const specifier = (node.moduleSpecifier as ts.StringLiteral).text
      if (!/^\.\/[a-z-]+\.ts$/.test(specifier)) found.push(`${path} imports ${specifier}`)
    }
    ts.forEachChild(node, visit)
  }
  visit(ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true))
  return found
}

function isPureImport(path: string, specifier: string): boolean {
  if (purePackages.test(specifier)) return true
  // This module has only functions of bytes, like the global `Buffer`. Operations need its fast check for UTF-8.
  if (specifier === 'node:buffer') return isIn(path, [operations])
  if (!specifier.startsWith('.')) return false
  const target = normalize(join(dirname(path), specifier))
  return isIn(target, pure) && !isIn(target, shells)
}

function isIn(path: string, places: readonly string[]): boolean {
  return places.some((place) => path === place || path.startsWith(`${place}/`))
}

function sourcesIn(place: string): Source[] {
  if (statSync(join(root, place)).isFile()) return [{ path: place, text: readFileSync(join(root, place), 'utf8') }]
  return readdirSync(join(root, place), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => ({ path: `${place}/${name}`, text: readFileSync(join(root, place, name), 'utf8') }))
}

for (const place of pure) {
  test(`${place} is pure`, async (t) => {
    const sources = sourcesIn(place).filter(({ path }) => !isIn(path, shells))
    t.ok(sources.length > 0, 'the sources were found')
    t.strictSame(sources.flatMap(offences), [])
  })
}

test("the client's parts take their clock and their randomness from the engine, so that the simulator can run them", async (t) => {
  const direct = /systemRuntime|Math\.random|performance\.now|(?<![.\w])set(Timeout|Interval|Immediate)\(/
  const users = sourcesIn('sdk/src').filter(({ path, text }) => !isIn(path, ['sdk/src/adapters']) && direct.test(text))
  // These files define the real ones, choose them by default, or open real sockets.
  const transports = ['connection', 'credentials', 'http-pools', 'stream-transport', 'upgrade']
  t.strictSame(
    users.map(({ path }) => path).sort(),
    ['engine', 'time/timers', ...transports.map((name) => `transport/${name}`)].map((name) => `sdk/src/${name}.ts`),
  )
})

test('the ring imports nothing from outside its folder and uses only integer arithmetic', async (t) => {
  t.strictSame(sourcesIn(ring).flatMap(portabilityOffences), [])
})

test('the check detects each kind of impurity, and ignores comments, strings and pure imports', async (t) => {
  const rows: [code: string, offence: string | undefined][] = [
    ['const now = Date.now()', 'mentions Date'],
    ['const now = performance.now()', 'mentions performance'],
    ['const lot = Math.random()', 'mentions Math.random'],
    ['const { random } = Math', 'mentions Math.random'],
    ['const lot = random()', undefined],
    ['setTimeout(run, 5)', 'mentions setTimeout'],
    ['const port = process.env.PORT', 'mentions process'],
    ['const here = import.meta.url', 'mentions import.meta'],
    ["import { readFileSync } from 'node:fs'", 'imports node:fs'],
    ["import { isUtf8 } from 'node:buffer'", 'imports node:buffer'],
    ["import fastify from 'fastify'", 'imports fastify'],
    ["export { request } from 'undici'", 'imports undici'],
    ["import type { Logger } from 'pino'", 'imports pino'],
    ["const late = import('undici')", 'imports dynamically'],
    ["import { connect } from '../connection.ts'", 'imports ../connection.ts'],
    ["import { Ring } from '../ring/index.ts'", undefined],
    ["import { Ring } from '@ringhold/sdk/ring'", undefined],
    ["// The process calls Date.now and setTimeout.\nconst text = 'process.env'", undefined],
  ]
  for (const [text, offence] of rows) {
    const path = 'sdk/src/protocol/sample.ts'
    t.strictSame(offences({ path, text }), offence === undefined ? [] : [`${path} ${offence}`], text)
  }
  const shellImport = { path: `${operations}/sample.ts`, text: "import type { Sandbox } from './lua/sandbox.ts'" }
  t.strictSame(offences(shellImport), [`${shellImport.path} imports ./lua/sandbox.ts`])
  const portability: [code: string, offence: string][] = [
    ['const bytes = Buffer.from(text)', 'mentions Buffer'],
    ['const wide = 1n', 'has the bigint 1n'],
    ['const score = Math.log(2)', 'uses Math.log'],
    ["import { View } from '../membership/view.ts'", 'imports ../membership/view.ts'],
  ]
  for (const [text, offence] of portability) {
    t.strictSame(
      portabilityOffences({ path: 'sdk/src/ring/sample.ts', text }),
      [`sdk/src/ring/sample.ts ${offence}`],
      text,
    )
  }
})
