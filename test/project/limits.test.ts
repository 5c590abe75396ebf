/** Keeps docs/internals/limits.md and the shorter docs/limits.md in step with the source. */
import { readdirSync, readFileSync } from 'node:fs'
import { sep } from 'node:path'
import ts from 'typescript'
import { test } from '#tap'
import { tuningConstants, userLimits } from './limits-inventory.ts'

const root = new URL('../../', import.meta.url)
const nodeSources = 'services/cache-node/src/'
const units: Readonly<Record<string, number>> = {
  '': 1,
  bytes: 1,
  '%': 0.01,
  characters: 1,
  KiB: 2 ** 10,
  MiB: 2 ** 20,
  ms: 1,
  s: 1_000,
  minutes: 60_000,
  day: 86_400_000,
  days: 86_400_000,
  years: 365.25 * 86_400_000,
}
const operators: Partial<Record<ts.SyntaxKind, (left: number, right: number) => number>> = {
  [ts.SyntaxKind.PlusToken]: (left, right) => left + right,
  [ts.SyntaxKind.MinusToken]: (left, right) => left - right,
  [ts.SyntaxKind.AsteriskToken]: (left, right) => left * right,
  [ts.SyntaxKind.SlashToken]: (left, right) => left / right,
  [ts.SyntaxKind.AsteriskAsteriskToken]: (left, right) => left ** right,
  [ts.SyntaxKind.LessThanLessThanToken]: (left, right) => left << right,
}

const read = (path: string): string => readFileSync(new URL(path, root), 'utf8')
const parse = (text: string): ts.SourceFile => ts.createSourceFile('source.ts', text, ts.ScriptTarget.Latest)
const idOf = (path: string, name: string): string => `${path.replace(/^.*?src\/|\.ts$/g, '')}#${name}`

function walk(node: ts.Node, visit: (node: ts.Node) => void): void {
  visit(node)
  ts.forEachChild(node, (child) => walk(child, visit))
}

/** Returns the value of arithmetic on literals and earlier constants, and NaN for any other expression. */
function evaluate(node: ts.Expression, known: ReadonlyMap<string, number>): number {
  if (ts.isNumericLiteral(node)) return Number(node.text)
  if (ts.isIdentifier(node)) return known.get(node.text) ?? Number.NaN
  if (ts.isParenthesizedExpression(node)) return evaluate(node.expression, known)
  if (!ts.isBinaryExpression(node)) return Number.NaN
  return operators[node.operatorToken.kind]?.(evaluate(node.left, known), evaluate(node.right, known)) ?? Number.NaN
}

/**
 * Returns the numeric constants, settings and default values of a source file. If a name occurs more than once, its
 * first value is used.
 */
function constantsIn(text: string): Map<string, number> {
  const constants = new Map<string, number>()
  walk(parse(text), (node) => {
    if (!ts.isVariableDeclaration(node) && !ts.isPropertyAssignment(node) && !ts.isBindingElement(node)) return
    if (!ts.isIdentifier(node.name) || node.initializer === undefined || constants.has(node.name.text)) return
    // Skip a property such as `limit: someConstant`. It reuses an existing constant and does not define a new one.
    if (ts.isPropertyAssignment(node) && ts.isIdentifier(node.initializer)) return
    const value = evaluate(node.initializer, constants)
    if (!Number.isNaN(value)) constants.set(node.name.text, value)
  })
  return constants
}

/** Returns the rows of all tables on a page, without their headers. */
function tableLinesIn(page: string): string[] {
  const tables = page.match(/(?:^\|.*\n?)+/gm) ?? []
  return tables.flatMap((table) => table.trimEnd().split('\n').slice(2))
}

/** Returns the number that a text such as `4 KiB` stands for, and NaN for any other text. */
function amountOf(text: string): number {
  const [, number, unit = ''] = /^([\d,.]+) ?([\w%]*)$/.exec(text) ?? []
  return Number(number?.replaceAll(',', '')) * (units[unit] ?? Number.NaN)
}

/** Returns the limit and the value of each row of the complete list. Throws for a malformed row. */
function rowsIn(page: string): { id: string; value: number }[] {
  return tableLinesIn(page).map((line) => {
    const row = /^\| \[`(\w+)`\]\(\.\.\/(\S+)\) \| ([^|]+) \| [^|]+ \|$/.exec(line)
    if (row === null) throw new Error(`This row needs a linked name, a value and a behaviour: ${line}`)
    const [, name = '', path = '', value = ''] = row
    return { id: idOf(path, name), value: amountOf(value) }
  })
}

const sources = readdirSync(new URL(nodeSources, root), { recursive: true, encoding: 'utf8' })
  .map((file) => file.replaceAll(sep, '/'))
  .filter((file) => file.endsWith('.ts') && !file.startsWith('testing/'))
  .map((file) => nodeSources + file)
const otherSources = [
  'sdk/src/protocol/limits.ts',
  'sdk/src/collections/limiter-periods.ts',
  'sdk/src/collections/local-limits.ts',
  'sdk/src/adapters/opentelemetry.ts',
  'cli/src/console/fleet-history.ts',
]
const constants = new Map(
  [...sources, ...otherSources].flatMap((path) =>
    [...constantsIn(read(path))].map(([name, value]) => [idOf(path, name), value] as const),
  ),
)
const rows = rowsIn(read('docs/internals/limits.md'))
const documented = rows.map(({ id }) => id)

test('every documented limit exists in the source with the documented value', async (t) => {
  t.equal(new Set(documented).size, rows.length, 'no limit has two rows')
  for (const { id, value } of rows) t.equal(constants.get(id), value, id)
})

test('every limit on the page for users has the value of its constant', async (t) => {
  const cells = tableLinesIn(read('docs/limits.md')).map((line) => line.split('|').map((cell) => cell.trim()))
  const names = cells.map(([, name]) => name)
  t.strictSame(names, Object.keys(userLimits), 'limits-inventory.ts and the page have the same limits')
  for (const [, name = '', value = ''] of cells) t.equal(amountOf(value), constants.get(userLimits[name] ?? ''), name)
})

test('every constant named ...Max is a documented limit or a tuning constant', async (t) => {
  const tuning = Object.entries(tuningConstants).flatMap(([file, names]) => names.map((name) => `${file}#${name}`))
  const unlisted = [...constants.keys()].filter(
    (id) => id.endsWith('Max') && !documented.includes(id) && !tuning.includes(id),
  )
  t.strictSame(unlisted, [], 'add these to docs/internals/limits.md, or to tuningConstants in limits-inventory.ts')
  const obsolete = tuning.filter((id) => !constants.has(id) || documented.includes(id))
  t.strictSame(obsolete, [], 'remove these from tuningConstants in limits-inventory.ts')
})

test('constants are found in every form that the source uses, and malformed rows are noticed', async (t) => {
  const source = `
    const kib = 2 ** 10
    export const aMax = 4 * kib
    const settings = { bMax: 1_000, passedOnMax: aMax }
    function limit({ cMax = (1 << 4) - 1 }) { const computedMax = limit({}) }
    // const commentedMax = 1`
  t.strictSame(Object.fromEntries(constantsIn(source)), { kib: 1_024, aMax: 4_096, bMax: 1_000, cMax: 15 })
  const table = (row: string): string => `| Name |\n|---|\n${row}`
  t.strictSame(rowsIn(table('| [`aMax`](../x/src/y.ts) | 4 KiB | B |')), [{ id: 'y#aMax', value: 4_096 }])
  t.throws(() => rowsIn(table('| `aMax` | 4 KiB | B |')), /needs a linked name/)
})
