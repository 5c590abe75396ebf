/**
 * Checks the structure of the source tree: there are no import cycles, the floors of the node import only downwards,
 * only tuning/ folders touch V8 flags or Node.js internals, and no package exports two things under one name.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join, normalize, relative, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import ts from 'typescript'
import { test } from '#tap'

const root = fileURLToPath(new URL('../../', import.meta.url))
const packages = ['sdk/src', 'services/cache-node/src', 'cli/src', 'chaos']
/** Packages whose folders must not import each other cyclically. `sdkLayers` is stricter for the SDK. */
const layered = new Set(['services/cache-node/src'])

/** Third-party and generated folders, which are skipped. */
const foreign = new Set(['node_modules', 'dist'])

/** Returns a folder and all its subfolders, each with its file names. */
function foldersBelow(folder: string): [folder: string, files: string[]][] {
  const entries = readdirSync(folder, { withFileTypes: true }).filter(({ name }) => !name.startsWith('.'))
  const files = entries.filter((entry) => entry.isFile()).map(({ name }) => name)
  const folders = entries.filter((entry) => entry.isDirectory() && !foreign.has(entry.name))
  return [[relative(root, folder), files], ...folders.flatMap(({ name }) => foldersBelow(join(folder, name)))]
}

const folders = foldersBelow(root)

function sourcesOf(place: string): ts.SourceFile[] {
  return folders
    .filter(([folder]) => folder === place || folder.startsWith(`${place}/`))
    .flatMap(([folder, files]) => files.filter((file) => file.endsWith('.ts')).map((file) => `${folder}/${file}`))
    .map((path) => sourceOf(path, readFileSync(join(root, path), 'utf8')))
}

function sourceOf(path: string, text: string): ts.SourceFile {
  return ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true)
}

type Graph = Map<string, Set<string>>

/** Returns the import graph, including the imports of types. */
function allImportsOf(sources: readonly ts.SourceFile[]): Graph {
  return new Map(
    sources.map(({ fileName, text }) => {
      const relatives = ts.preProcessFile(text).importedFiles.filter((file) => file.fileName.startsWith('.'))
      return [fileName, new Set(relatives.map((file) => normalize(join(dirname(fileName), file.fileName))))]
    }),
  )
}

/** The most files that may import each other, directly or indirectly, when imports of types count too. */
const cycleFilesMax = 3

/** Returns each group of more than `cycleFilesMax` files in which every file can reach every other one. */
function largeCycles(graph: Graph): string[][] {
  const reachable: Graph = new Map()
  for (const [file, targets] of graph) {
    const found = new Set(targets)
    for (const next of found) for (const target of graph.get(next) ?? []) found.add(target)
    reachable.set(file, found)
  }
  return [...reachable].flatMap(([file, found]) => {
    const group = [...found].filter((other) => reachable.get(other)?.has(file)).sort()
    return group.length > cycleFilesMax && group[0] === file ? [group] : []
  })
}

/** Returns the runtime import graph. Type-only imports are left out, because the compiler erases them. */
function importsOf(sources: readonly ts.SourceFile[]): Graph {
  const graph: Graph = new Map()
  for (const source of sources) {
    const targets = source.statements.flatMap((statement) => {
      const specifier = specifierOf(statement)
      return specifier?.startsWith('.') ? normalize(join(dirname(source.fileName), specifier)) : []
    })
    graph.set(source.fileName, new Set(targets))
  }
  return graph
}

function specifierOf(statement: ts.Statement): string | undefined {
  if (!ts.isImportDeclaration(statement) && !ts.isExportDeclaration(statement)) return undefined
  if (!statement.moduleSpecifier || !ts.isStringLiteral(statement.moduleSpecifier)) return undefined
  const clause = ts.isImportDeclaration(statement) ? statement.importClause : statement
  const names = ts.isImportDeclaration(statement) ? statement.importClause?.namedBindings : statement.exportClause
  const isNamed = names !== undefined && (ts.isNamedImports(names) || ts.isNamedExports(names))
  const isTypeOnly = clause?.isTypeOnly || (isNamed && names.elements.every((element) => element.isTypeOnly))
  return isTypeOnly ? undefined : statement.moduleSpecifier.text
}

/**
 * These files wire together the subfolders of their folder, and each counts as a separate layer in the cycle check. The
 * subfolders can then import the parent folder's other files without forming a cycle.
 */
const assemblers = new Set([
  ...['executor', 'engine', 'engine-parts', 'request-dispatcher', 'data-parts', 'shared-parts'].map(
    (name) => `services/cache-node/src/replication/${name}.ts`,
  ),
  ...['membership', 'detector', 'ring-of-view'].map((name) => `services/cache-node/src/membership/${name}.ts`),
])

function layerOf(file: string): string {
  return assemblers.has(file) ? file : dirname(file)
}

/** Turns the import graph of files into the import graph of their folders. */
function foldersOf(files: Graph): Graph {
  const graph: Graph = new Map()
  for (const [from, targets] of files) {
    const near = layerOf(from)
    const far = [...targets].map(layerOf).filter((folder) => folder !== near)
    graph.set(near, new Set([...(graph.get(near) ?? []), ...far]))
  }
  return graph
}

/** Returns one cycle in the graph as a path, or undefined if there is none. */
function findCycle(graph: Graph): string[] | undefined {
  const done = new Set<string>()
  const visit = (at: string, path: readonly string[]): string[] | undefined => {
    if (path.includes(at)) return [...path.slice(path.indexOf(at)), at]
    if (done.has(at)) return undefined
    for (const next of graph.get(at) ?? []) {
      const cycle = visit(next, [...path, at])
      if (cycle) return cycle
    }
    done.add(at)
    return undefined
  }
  for (const start of graph.keys()) {
    const cycle = visit(start, [])
    if (cycle) return cycle
  }
  return undefined
}

const nodeSources = 'services/cache-node/src'
/** The main folders of the node, from the top. The folders of one floor must not import each other. */
const floors = [['http', 'resp', 'session'], ['operations'], ['replication'], ['store']]

/** Returns one message for each import that leads from a folder of `floors` to another one that is not below it. */
function floorViolations(files: Graph): string[] {
  const folderOf = (file: string): string => relative(nodeSources, file).split(sep)[0] as string
  const floorOf = (file: string): number => floors.findIndex((floor) => floor.includes(folderOf(file)))
  return [...files].flatMap(([from, targets]) =>
    [...targets]
      .filter((to) => folderOf(to) !== folderOf(from) && floorOf(to) >= 0 && floorOf(to) <= floorOf(from))
      .map((to) => `${relative(nodeSources, from)} imports ${relative(nodeSources, to)}`),
  )
}

/** Functions that set V8 flags or give access to Node.js internals. */
const internalApis = new Set(['setFlagsFromString', 'binding', 'getOwnPropertySymbols'])

/** Returns one message for each use of V8 flags or undocumented Node.js internals in a source file. */
function internalApiUses(source: ts.SourceFile): string[] {
  const found = new Set<string>()
  const visit = (node: ts.Node): void => {
    if (ts.isIdentifier(node) && internalApis.has(node.text)) found.add(`${source.fileName} uses ${node.text}`)
    ts.forEachChild(node, visit)
  }
  visit(source)
  return [...found]
}

/** These files repeat public names on purpose. */
const repeatsPublicNames = new Set([
  // They replace the client and the adapters in edge runtimes.
  'sdk/src/adapters/edge.ts',
  'sdk/src/adapters/edge-adapters.ts',
  // Its `ringholdDriver` is for another library than that of bentocache.ts.
  'sdk/src/adapters/unstorage.ts',
  // It declares the public type of the class `Cache`.
  'sdk/src/cache-type.ts',
])

/** Returns the names of the functions, classes and types that a file defines and exports. */
function exportedNamesOf({ statements }: ts.SourceFile): string[] {
  return statements.flatMap((statement) => {
    const modifiers = ts.canHaveModifiers(statement) ? ts.getModifiers(statement) : undefined
    if (!modifiers?.some(({ kind }) => kind === ts.SyntaxKind.ExportKeyword)) return []
    if (ts.isFunctionDeclaration(statement) || ts.isClassDeclaration(statement)) return statement.name?.text ?? []
    if (ts.isInterfaceDeclaration(statement) || ts.isTypeAliasDeclaration(statement)) return statement.name.text
    if (!ts.isVariableStatement(statement)) return []
    const functions = statement.declarationList.declarations.filter(({ initializer }) => ts.isFunctionLike(initializer))
    return functions.map(({ name }) => name.getText())
  })
}

/** Returns one message for each name that several files define and export. */
function repeatedNames(sources: readonly ts.SourceFile[]): string[] {
  const files: Graph = new Map()
  for (const source of sources.filter(({ fileName }) => !repeatsPublicNames.has(fileName)))
    for (const name of exportedNamesOf(source)) files.set(name, (files.get(name) ?? new Set()).add(source.fileName))
  return [...files].filter(([, { size }]) => size > 1).map(([name, paths]) => `${name} is in ${[...paths].join(', ')}`)
}

for (const place of packages) {
  const sources = sourcesOf(place)

  test(`no two files of ${place} export a function or type of the same name`, async (t) => {
    t.strictSame(repeatedNames(sources), [])
  })

  test(`${place} has no import cycles, and uses V8 flags and Node.js internals only in tuning/`, async (t) => {
    t.ok(sources.length > 0, 'the sources were found')
    const files = importsOf(sources)
    t.equal(findCycle(files), undefined, 'no cycle between files')
    t.strictSame(largeCycles(allImportsOf(sources)), [], 'no cycle of more than three files, counting types')
    if (layered.has(place)) t.equal(findCycle(foldersOf(files)), undefined, 'no cycle between folders')
    const others = sources.filter(({ fileName }) => !fileName.includes('/tuning/'))
    t.strictSame(others.flatMap(internalApiUses), [])
  })
}

test('the check of names detects a second exported function or type, but no overload or private one', async (t) => {
  const overloaded = sourceOf('a', 'export function f(): void\nexport function f(x?: number) {}')
  const rows: [code: string, isRepeated: boolean][] = [
    ['export async function f() {}', true],
    ['export const f = () => {}', true],
    ['export class f {}', true],
    ['export interface f {}', true],
    ['export type f = 1', true],
    ['export function g() {}', false],
    ['function f() {}', false],
    ["export { f } from './a'", false],
  ]
  for (const [code, isRepeated] of rows)
    t.strictSame(repeatedNames([overloaded, sourceOf('b', code)]), isRepeated ? ['f is in a, b'] : [], code)
})

test('no port of the node imports another, and no floor imports a higher one, not even types', async (t) => {
  const sources = sourcesOf(nodeSources)
  for (const folder of floors.flat())
    t.ok(
      sources.some(({ fileName }) => fileName.startsWith(`${nodeSources}/${folder}/`)),
      `${folder}/ exists`,
    )
  t.strictSame(floorViolations(allImportsOf(sources)), [])
})

test('the check of the floors detects imports that lead sideways or upwards', async (t) => {
  const rows: [from: string, to: string, isAllowed: boolean][] = [
    ['resp', 'http', false],
    ['http', 'session', false],
    ['operations', 'resp', false],
    ['replication', 'operations', false],
    ['resp', 'resp', true],
    ['session', 'operations', true],
    ['http', 'store', true],
    ['operations', 'config', true],
  ]
  for (const [from, to, isAllowed] of rows) {
    const source = sourceOf(`${nodeSources}/${from}/a.ts`, `import type { B } from '../${to}/b.ts'`)
    t.equal(floorViolations(allImportsOf([source])).length, isAllowed ? 0 : 1, `${from} imports ${to}`)
  }
})

/** The folders and files of the SDK, from the top. Each imports only from those that come after it. */
const sdkLayers = [
  ['adapters', 'index', 'client', 'environment', 'validated-cache', 'cache-type', 'cache', 'client-state'],
  ['locking', 'updating', 'loading', 'collections', 'pubsub', 'listing', 'own-copy', 'cache-context', 'validation'],
  [
    'engine',
    'calls',
    'options',
    'method-options',
    'likely-mistakes',
    'built-ins',
    'events',
    'call',
    'near-cache',
    'results',
    'commands',
    'call-options',
  ],
  ['fleet', 'transport'],
  ['tracing', 'result-decoder', 'codecs', 'tuning', 'time', 'protocol', 'membership', 'ring'],
].flat()

test('every import of the SDK leads downwards, also one of a type', async (t) => {
  const partOf = (file: string) => relative('sdk/src', file).split(/[\\/.]/)[0] as string
  const rankOf = (file: string) => sdkLayers.indexOf(partOf(file))
  const upwardsIn = (sources: readonly ts.SourceFile[]) =>
    [...allImportsOf(sources)].flatMap(([from, targets]) =>
      [...targets].filter((to) => rankOf(to) < rankOf(from)).map((to) => `${from} imports ${to}`),
    )
  const sources = sourcesOf('sdk/src')
  t.strictSame(new Set(sources.map(({ fileName }) => partOf(fileName))), new Set(sdkLayers), 'every part has a place')
  t.strictSame(upwardsIn(sources), [])
  t.equal(upwardsIn([sourceOf('sdk/src/call/a.ts', "import type { Engine } from '../engine.ts'")]).length, 1)
})

test('the checks detect import cycles and uses of internals', async (t) => {
  const graph = (...files: [path: string, text: string][]) =>
    importsOf(files.map(([path, text]) => sourceOf(path, text)))
  const cycle = graph(['a/x.ts', "import { y } from '../b/y.ts'"], ['b/y.ts', "export { x } from '../a/x.ts'"])
  t.strictSame(findCycle(cycle), ['a/x.ts', 'b/y.ts', 'a/x.ts'])
  const apart = graph(
    ['a/x.ts', "import { y } from '../b/y.ts'"],
    ['b/y.ts', "import type { X } from '../a/x.ts'\nimport { type Z } from '../a/x.ts'"],
    ['b/z.ts', "import { w } from '../a/w.ts'"],
    ['a/w.ts', ''],
  )
  t.equal(findCycle(apart), undefined)
  t.strictSame(findCycle(foldersOf(apart)), ['a', 'b', 'a'])

  const circleOf = (...names: string[]) =>
    allImportsOf(names.map((name, at) => sourceOf(name, `import type { T } from './${names.at(at - 1)}'`)))
  t.strictSame(largeCycles(circleOf('a', 'b', 'c')), [])
  t.strictSame(largeCycles(circleOf('a', 'b', 'c', 'd')), [['a', 'b', 'c', 'd']])

  const rows: [code: string, name: string | undefined][] = [
    ["setFlagsFromString('--no-maglev')", 'setFlagsFromString'],
    ["process.binding('uv')", 'binding'],
    ['Object.getOwnPropertySymbols(socket)', 'getOwnPropertySymbols'],
    ['// process.binding', undefined],
  ]
  for (const [code, name] of rows)
    t.strictSame(internalApiUses(sourceOf('a', code)), name ? [`a uses ${name}`] : [], code)
})
