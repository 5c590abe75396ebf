/**
 * Bundles the SDK's client, and converts the compiled ES modules to CommonJS, file by file. Jest's default configuration
 * and TypeScript's `node10` module resolution need that build. The script does nothing if the output is up to date.
 *
 *       dist/commonjs    code and type declarations
 *       dist/types       declarations for ES modules, which re-export those in dist/commonjs
 */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { bundleSdk } from './sdk-bundle.js'

const sdk = fileURLToPath(new URL('../sdk', import.meta.url))
const dist = join(sdk, 'dist')
const manifest = join(sdk, 'package.json')
const folder = join(dist, 'commonjs')
const mark = join(folder, 'package.json')
const origins = [
  join(dist, '.tsbuildinfo'),
  manifest,
  new URL(import.meta.url),
  new URL('sdk-bundle.js', import.meta.url),
]

if (!existsSync(mark) || origins.some((origin) => statSync(origin).mtimeMs >= statSync(mark).mtimeMs)) await convert()

async function convert() {
  await bundleSdk(sdk)
  const { build } = await import('esbuild')
  for (const made of [folder, join(dist, 'types')]) rmSync(made, { recursive: true, force: true })
  const files = readdirSync(dist, { recursive: true, encoding: 'utf8' })
  await build({
    entryPoints: files.filter((file) => file.endsWith('.js')).map((file) => join(dist, file)),
    outdir: folder,
    outbase: dist,
    format: 'cjs',
    platform: 'node',
    target: 'node26',
    // Jest's default configuration does not support dynamic `import()`.
    supported: { 'dynamic-import': false },
    define: { 'import.meta.dirname': '__dirname' },
    minifyWhitespace: true,
    minifySyntax: true,
  })
  for (const file of files.filter((file) => file.endsWith('.js'))) keepImportsOptional(join(folder, file))
  for (const file of files.filter((file) => file.endsWith('.d.ts'))) cpSync(join(dist, file), join(folder, file))
  const { exports } = JSON.parse(readFileSync(manifest, 'utf8'))
  for (const { import: module, require: common } of Object.values(exports)) {
    if (module === undefined) continue
    passOn(join(sdk, common.types), join(sdk, module.types))
    showExports(join(sdk, common.default))
  }
  // Write package.json last, because its modification time marks the build as complete.
  writeFileSync(mark, '{ "type": "commonjs" }\n')
}

/**
 * esbuild turns `await import()` into a `require` in a callback. This moves it out of the callback, because bundlers
 * tolerate a missing module only if its `require` is directly inside a `try` block.
 */
function keepImportsOptional(file) {
  const lowered = /await Promise\.resolve\(\)\.then\(\(\)=>(__toESM\(require\("[^"]+"\),1\))\)/g
  writeFileSync(file, readFileSync(file, 'utf8').replace(lowered, 'await $1'))
}

/** Starts a line with esbuild's list of exports. Only there does attw find the list, and so a default export. */
function showExports(file) {
  writeFileSync(file, readFileSync(file, 'utf8').replace(';__export(', ';\n__export('))
}

/** Writes an ES module declaration file that re-exports the declarations of a CommonJS entry point. */
function passOn(from, to) {
  const code = `'${relative(dirname(to), from)
    .replaceAll('\\', '/')
    .replace(/\.d\.ts$/, '.js')}'`
  const main = /^export default (\w+)/m.exec(readFileSync(from, 'utf8'))?.[1]
  mkdirSync(dirname(to), { recursive: true })
  writeFileSync(to, `export * from ${code}\n${main ? `export { ${main} as default } from ${code}\n` : ''}`)
}
