/**
 * Prints the SDK's public types as one text: the exports of each documented entry point, and then every declaration that
 * they reach, whether it is exported or not. Comments, paths and `@internal` members are left out, so the text changes
 * only when a program could notice.
 *
 * API Extractor's report does not serve here. It omits module augmentations, and it either omits the types that are not
 * exported, or follows internal constructors into the whole engine.
 */
import { join } from 'node:path'
import ts from 'typescript'
import { declarationsOf } from './imports.ts'

export const recordFile = join(import.meta.dirname, 'sdk-types.txt')

/** Returns the record of a built checkout. */
export function sdkTypesOf(root: string): string {
  return typesOf(declarationsOf(root, 'sdk').filter(([specifier]) => !specifier.endsWith('/package.json')))
}

export function typesOf(entries: readonly [specifier: string, file: string][]): string {
  const program = programOf(entries.map(([, file]) => file))
  const checker = program.getTypeChecker()
  const reached = new Set<ts.Node>()
  const reach = (symbol: ts.Symbol): ts.Symbol => {
    const target = symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
    for (const declaration of target.declarations ?? []) {
      const statement = ts.isVariableDeclaration(declaration) ? declaration.parent.parent : declaration
      if (ts.isSourceFile(statement)) checker.getExportsOfModule(target).forEach(reach)
      else if (ts.isSourceFile(statement.parent)) reached.add(statement)
    }
    return target
  }

  const lists = entries.map(([specifier, file]) => {
    const source = program.getSourceFile(file) as ts.SourceFile
    for (const augmentation of source.statements.filter(ts.isModuleDeclaration)) reached.add(augmentation)
    const lines = checker.getExportsOfModule(checker.getSymbolAtLocation(source) as ts.Symbol).map((exported) => {
      const { name, flags } = reach(exported)
      const isValue = flags & ts.SymbolFlags.Value && !exported.declarations?.some(ts.isTypeOnlyExportDeclaration)
      return `    ${isValue ? '' : 'type '}${name}${name === exported.name ? '' : ` as ${exported.name}`}`
    })
    return [`${specifier} exports`, ...lines.sort()].join('\n')
  })

  const visit = (node: ts.Node): ts.Node | undefined => {
    if (node.kind === ts.SyntaxKind.ExportKeyword || node.kind === ts.SyntaxKind.DeclareKeyword) return undefined
    if (isInternalMember(node)) return undefined
    const symbol = ts.isIdentifier(node) ? checker.getSymbolAtLocation(node) : undefined
    if (symbol !== undefined) reach(symbol)
    return ts.visitEachChild(node, visit, undefined)
  }
  const printer = ts.createPrinter({ removeComments: true, newLine: ts.NewLineKind.LineFeed })
  const declarations: { name: string; text: string }[] = []
  // The set grows during the loop, as `visit` finds further declarations.
  for (const statement of reached) {
    const text = printer.printNode(ts.EmitHint.Unspecified, visit(statement) as ts.Node, statement.getSourceFile())
    declarations.push({ name: nameOf(statement), text: text.replace(/import\(["']\.[^)]*\)\./g, '') })
  }
  // The sort is stable, so overloads keep their order.
  declarations.sort((a, b) => a.name.localeCompare(b.name, 'en'))
  const head = "The SDK's public types. `npm run generate` writes this file."
  return `${[head, ...lists, ...declarations.map(({ text }) => text)].join('\n\n')}\n`
}

/** Loads only the package's own declarations. The types of libraries are recorded by their names. */
function programOf(files: readonly string[]): ts.Program {
  const options = { module: ts.ModuleKind.NodeNext, noLib: true, types: [] }
  const host = ts.createCompilerHost(options, true)
  host.resolveModuleNameLiterals = (names, from) =>
    names.map(({ text }) =>
      text.startsWith('.') ? ts.resolveModuleName(text, from, options, host) : { resolvedModule: undefined },
    )
  return ts.createProgram(files, options, host)
}

function isInternalMember(node: ts.Node): boolean {
  const isMember = ts.isClassElement(node) || ts.isTypeElement(node)
  return isMember && ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal')
}

function nameOf(statement: ts.Node): string {
  const declaration = ts.isVariableStatement(statement) ? statement.declarationList.declarations[0] : statement
  return ts.getNameOfDeclaration(declaration as ts.Declaration)?.getText() ?? 'default'
}
