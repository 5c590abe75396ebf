/** Finds the statements, functions and branches of TypeScript files, and marks those that contain an executed position. */
import { readFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import libCoverage from 'istanbul-lib-coverage'
import ts from 'typescript'

const shortCircuits = new Set(['&&', '||', '??', '&&=', '||=', '??='])

/** Returns an Istanbul coverage map of the files, in which every count is 0 or 1. */
export function coverageOf(paths, positions) {
  const map = libCoverage.createCoverageMap()
  for (const path of paths) map.addFileCoverage(fileCoverageOf(path, positions.get(pathToFileURL(path).href) ?? []))
  return map
}

/** Lists the lines of a file that have not run, and those of which only a part has. */
export function gapsOf(file) {
  const unreached = file.getUncoveredLines().map(Number)
  const places = [
    ...Object.entries(file.statementMap).flatMap(([id, place]) => (file.s[id] ? [] : place)),
    ...Object.entries(file.branchMap).flatMap(([id, { locations }]) => locations.filter((_, at) => !file.b[id][at])),
  ]
  const partly = new Set(places.map(({ start }) => start.line).filter((line) => !unreached.includes(line)))
  const lists = Object.entries({ 'not reached': unreached, 'partly reached': [...partly].sort((a, b) => a - b) })
  const gaps = lists.flatMap(([label, lines]) => (lines.length > 0 ? `${label} ${lines.join(', ')}` : []))
  return gaps.join('; ') || 'fully reached'
}

function fileCoverageOf(path, positions) {
  const source = ts.createSourceFile(path, readFileSync(path, 'utf8'), ts.ScriptTarget.Latest, true)
  const hasRun = new Uint8Array(source.end)
  for (const { line, column } of positions) hasRun[source.getLineStarts()[line] + column] = 1
  const countOf = (node) => {
    const probe = probeOf(node)
    return Number(hasRun.subarray(probe.getStart(), probe.end).includes(1))
  }
  const pointAt = (offset) => {
    const { line, character } = source.getLineAndCharacterOfPosition(offset)
    return { line: line + 1, column: character }
  }
  const placeOf = (node) => ({ start: pointAt(node.getStart()), end: pointAt(node.end) })
  const table = (nodes, convert) => Object.fromEntries(nodes.map(convert).entries())

  const nodes = nodesIn(source)
  const statements = nodes.filter(isExecutable)
  const functions = nodes.filter((node) => ts.isFunctionLike(node) && 'body' in node && node.body !== undefined)
  const branches = nodes.filter((node) => armsOf(node).length > 0)
  return {
    path,
    statementMap: table(statements, placeOf),
    s: table(statements, countOf),
    fnMap: table(functions, (node, at) => ({
      name: node.name?.getText() ?? `(anonymous_${at})`,
      decl: placeOf(node.name ?? node),
      loc: placeOf(node.body),
    })),
    f: table(functions, ({ body }) => countOf(body)),
    branchMap: table(branches, (node) => ({
      type: 'branch',
      loc: placeOf(node),
      locations: armsOf(node).map(placeOf),
    })),
    b: table(branches, (node) => armsOf(node).map(countOf)),
  }
}

/** Returns a node and its descendants, without the `declare` statements. */
function nodesIn(node, nodes = []) {
  if (node.modifiers?.some(({ kind }) => kind === ts.SyntaxKind.DeclareKeyword)) return nodes
  nodes.push(node)
  ts.forEachChild(node, (child) => void nodesIn(child, nodes))
  return nodes
}

/** Returns whether a node is a statement that does something, or the expression that is an arrow function's body. */
function isExecutable(node) {
  if (node.kind >= ts.SyntaxKind.FirstStatement && node.kind <= ts.SyntaxKind.LastStatement) return true
  return node.parent?.body === node && ts.isArrowFunction(node.parent) && !ts.isBlock(node)
}

/** Returns the parts of a node that run only under a condition. */
function armsOf(node) {
  if (ts.isIfStatement(node)) return [node.thenStatement, node.elseStatement].filter(Boolean)
  if (ts.isConditionalExpression(node)) return [node.whenTrue, node.whenFalse]
  if (ts.isCaseBlock(node)) return node.clauses.flatMap(({ statements }) => statements[0] ?? [])
  return ts.isBinaryExpression(node) && shortCircuits.has(ts.tokenToString(node.operatorToken.kind)) ? [node.right] : []
}

/** Returns the part of a node that shows whether it has run. A minifier lets several branches share one `return`. */
function probeOf(node) {
  if (ts.isBlock(node) && node.statements.some(isExecutable)) return probeOf(node.statements.find(isExecutable))
  return ts.isReturnStatement(node) || ts.isThrowStatement(node) ? (node.expression ?? node) : node
}
