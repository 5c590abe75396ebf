/**
 * Makes one file of a program, with all packages that it uses. To find, read and link some three hundred modules takes half of
 * the processor time of a node's start. `bundle.js command` does the same for the command `ringhold`, for the image.
 *
 *      dist/program.js ─┬─► dist/main.js         what people run, with a source map
 *      node_modules ────┴─► dist/LICENSES.txt    of the packages that are in it
 *
 * Names and lines are kept as they are, so that stacks can be read without the map. Nothing is written where nothing changed.
 */
import { existsSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
const programs = {
  node: { folder: 'services/cache-node/dist', entry: 'program.js', file: 'main.js' },
  command: { folder: 'cli/dist', entry: '../bin/ringhold.js', file: 'ringhold.js' },
}
const { entry, file, ...place } = programs[process.argv[2] ?? 'node']
const folder = join(root, place.folder)
const program = join(folder, file)
/** What is younger than the program makes it old: compiled sources, installed packages, this script. */
const origins = [
  join(folder, '.tsbuildinfo'),
  join(root, 'node_modules/.package-lock.json'),
  fileURLToPath(import.meta.url),
]

if (!existsSync(program) || origins.some((origin) => changedAt(origin) >= changedAt(program))) await bundle()

async function bundle() {
  // Loaded only here: mostly there is nothing to do.
  const { build } = await import('esbuild')
  const { outputFiles: bundled, metafile } = await build({
    absWorkingDir: root,
    entryPoints: [join(folder, entry)],
    outfile: program,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node20.19',
    // Only tests ask a server without a connection.
    external: ['light-my-request'],
    // CommonJS packages ask for modules of Node with it.
    banner: { js: "import { createRequire } from 'node:module'\nconst require = createRequire(import.meta.url)" },
    minifyWhitespace: true,
    sourcemap: 'inline',
    sourcesContent: false,
    metafile: true,
    write: false,
  })
  // V8 keeps the source text in memory. Minifying has removed the comments, and this pass restores the line breaks.
  const { outputFiles } = await build({
    stdin: { contents: bundled[0].text, resolveDir: folder, sourcefile: file },
    outfile: program,
    platform: 'node',
    target: 'node20.19',
    sourcemap: true,
    sourcesContent: false,
    write: false,
  })
  replace(join(folder, 'LICENSES.txt'), licencesOf(Object.keys(metafile.inputs)))
  for (const { path, contents } of outputFiles.toSorted(mapsFirst)) replace(path, contents)
}

/** The program comes last, since its age tells whether all is done. */
function mapsFirst({ path }) {
  return path.endsWith('.map') ? -1 : 1
}

/** Whoever starts a node meanwhile reads the old file or the new one. */
function replace(path, contents) {
  writeFileSync(`${path}.new`, contents)
  renameSync(`${path}.new`, path)
}

function changedAt(path) {
  return statSync(path).mtimeMs
}

/** licencesOf returns the licences of the packages that these files are from. */
function licencesOf(files) {
  const folders = new Set(files.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? []))
  const texts = [...folders].map((name) => licenceOf(resolve(root, name)))
  return [...new Set(texts)].sort().join(`\n${'-'.repeat(80)}\n\n`)
}

function licenceOf(place) {
  const { name, version, license, author } = JSON.parse(readFileSync(join(place, 'package.json'), 'utf8'))
  const file = readdirSync(place).find((entry) => /^licen[cs]e/i.test(entry))
  const text = file ? readFileSync(join(place, file), 'utf8') : `${license}, ${author?.name ?? author}\n`
  return `${name} ${version}\n\n${text}`
}
