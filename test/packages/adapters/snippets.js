/**
 * Usage: node snippets.js ROOT PAGE... Type-checks scripts, and the code blocks of Markdown files, as TypeScript in strict mode. Prints
 * the compiler's errors with their lines in the Markdown file, or the number of blocks if there are no errors. It also
 * checks schema-types.mts, which would take twice as long in a program of its own.
 *
 * A `ts` block right after a heading lists the signatures of a reference entry, and is not a program.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import ts from 'typescript'

/** Declarations for the variables that the documentation's code blocks use without defining them. */
const assumed = `
  declare const client: import('@ringhold/sdk').Ringhold
  declare const Ringhold: typeof import('@ringhold/sdk').Ringhold
  declare const cache: import('@ringhold/sdk').Ringhold
  declare const app: import('express').Express
  declare const fastify: import('fastify').FastifyInstance
  declare const query: (text: string, values?: unknown[]) => Promise<{ rows: any[] }>
  declare const pool: { query: typeof query; connect(): Promise<{ query: typeof query; release(): void }> }
  declare const secret: string, token: string, ca: string`

/** Matches the recipes for libraries that are not installed here. Their own tests in test/packages run them. */
const testedElsewhere =
  /defineNuxtConfig|useStorage\(|from '(ai'|astro\/|better-auth|connect-redis'|nitro'|@opentelemetry\/sdk-node')/

function write(path, text) {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
  return resolve(path)
}

const [root, ...pages] = process.argv.slice(2)
const files = pages.flatMap((page) => {
  const text = readFileSync(resolve(root, page), 'utf8')
  if (!page.endsWith('.md')) return testedElsewhere.test(text) ? [] : write(`snippets/${page}.ts`, text)
  return [...text.matchAll(/^ *```(?:js|(?<!^#[^\n]*\n\n```)ts)\n(.*?)^ *```$/gms)].flatMap(({ 1: code, index }) => {
    if (testedElsewhere.test(code)) return []
    const line = text.slice(0, index).split('\n').length
    // A block that starts with a comment such as `// cache/pages.js` gets that name, so that others can import it.
    const name = /^\/\/ ([\w./-]+)\.[jt]s\b/.exec(code)?.[1] ?? `line-${line}`
    return write(`snippets/${page}/${name}.ts`, `${'\n'.repeat(line)}${code}export {}\n`)
  })
})

const program = ts.createProgram([...files, 'schema-types.mts', write('snippets/assumed.d.ts', assumed)], {
  strict: true,
  target: ts.ScriptTarget.ES2022,
  module: ts.ModuleKind.NodeNext,
  skipLibCheck: true,
  noEmit: true,
  allowImportingTsExtensions: true,
  types: ['node'],
})
const host = { getCanonicalFileName: (name) => name, getCurrentDirectory: process.cwd, getNewLine: () => '\n' }
console.log(ts.formatDiagnostics(ts.getPreEmitDiagnostics(program), host) || `${files.length} snippets compile`)
