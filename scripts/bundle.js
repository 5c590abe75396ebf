/**
 * Bundles the node and its dependencies into one file. Resolving and loading about 300 modules would otherwise take
 * half of the CPU time at startup. `bundle.js command` does the same for the `ringhold` CLI: it turns cli/dist/main.js
 * into cli/dist/ringhold.js, which cli/bin/ringhold.js runs. The compiled modules stay, so programs can import them.
 *
 *       dist/program.js ─┬─► dist/main.js         the executable bundle, with a source map
 *                        ├─► dist/lua.wasm        the Lua interpreter, with fuel metering added
 *       node_modules ────┴─► dist/LICENSES.txt    licences of the bundled packages
 *
 * The CLI's Redis client becomes a second bundle, cli/dist/ringhold-redis.js, which only two commands load.
 *
 * Identifiers are not minified and lines are short, so stack traces are readable without the source map.
 * The script does nothing if the bundle is up to date.
 */
import { existsSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
const programs = {
  node: { folder: 'services/cache-node/dist', entry: 'program.js', file: 'main.js', hasLua: true },
  // The image links this file into its PATH.
  command: {
    folder: 'cli/dist',
    entry: 'main.js',
    file: 'ringhold.js',
    hashbang: '#!/usr/bin/env node\n',
    lazy: { entry: 'redis-client.js', file: 'ringhold-redis.js' },
  },
}
const { entry, file, hasLua, hashbang = '', lazy, ...place } = programs[process.argv[2] ?? 'node']
const folder = join(root, place.folder)
const program = join(folder, file)
/** The bundle is rebuilt if any of these is newer: the compiled sources, the installed packages or this script. */
const origins = [
  ...['sdk/dist', programs.node.folder, place.folder].map((dist) => join(root, dist, '.tsbuildinfo')),
  join(root, 'node_modules/.package-lock.json'),
  fileURLToPath(import.meta.url),
]
const luaModule = 'node_modules/wasmoon-lua5.1/dist/liblua5.1.wasm'
/** The licence files of these packages do not name the authors of the code that they contain as WebAssembly. */
const notices = {
  'wasmoon-lua5.1': `
lua.wasm also contains the following software, each under the MIT licence above:
Lua 5.1, Copyright (C) 1994-2012 Lua.org, PUC-Rio
musl, Copyright (C) 2005-2020 Rich Felker, et al.
Emscripten, Copyright (C) 2010-2014 Emscripten authors
`,
  undici: `
undici also contains the following software under the MIT licence above:
llhttp, Copyright Fedor Indutny, 2018
`,
}

if (!existsSync(program) || origins.some((origin) => changedAt(origin) >= changedAt(program))) await bundle()

async function bundle() {
  // The program comes last, because its modification time marks the build as complete.
  const builds = await Promise.all([...(lazy ? [compile(lazy, '')] : []), compile({ entry, file }, hashbang)])
  const inputs = builds.flatMap(({ metafile }) => Object.keys(metafile.inputs))
  if (hasLua) {
    const { metered } = await import('../services/cache-node/dist/operations/lua/metering.js')
    replace(join(folder, 'lua.wasm'), metered(readFileSync(join(root, luaModule))))
    inputs.push(luaModule)
  }
  replace(join(folder, 'LICENSES.txt'), licencesOf(inputs))
  for (const { outputFiles } of builds)
    for (const { path, contents } of outputFiles.toSorted(mapsFirst)) replace(path, contents)
}

async function compile({ entry, file }, hashbang) {
  // Import esbuild lazily, because the bundle is usually up to date.
  const { build } = await import('esbuild')
  return build({
    absWorkingDir: root,
    entryPoints: [join(folder, entry)],
    outfile: join(folder, file),
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node26',
    // Only tests use Fastify's `inject`, which needs the first package. The others are options of the Redis client.
    external: ['light-my-request', '@node-rs/xxhash', '@opentelemetry/api'],
    // Fastify passes its own fast-uri to Ajv, so Ajv's copy in another version would never be used.
    alias: { 'fast-uri': 'fast-uri' },
    plugins: [
      { name: 'http-without-undici', setup: httpWithoutUndici },
      ...(lazy ? [{ name: 'lazy-bundle', setup: lazyBundle }] : []),
    ],
    // Bundled CommonJS packages need `require` to load Node.js built-in modules.
    banner: {
      js: `${hashbang}import { createRequire } from 'node:module'\nconst require = createRequire(import.meta.url)`,
    },
    // V8 keeps the source text in memory, so comments and indentation are removed.
    minifyWhitespace: true,
    minifySyntax: true,
    lineLimit: 100,
    sourcemap: true,
    sourcesContent: false,
    metafile: true,
    write: false,
  })
}

/** Makes the `import()` of the lazy module load its own bundle. */
function lazyBundle(build) {
  build.onResolve({ filter: /^\./ }, ({ kind, path, resolveDir }) =>
    kind === 'dynamic-import' && join(resolveDir, path) === join(folder, lazy.entry)
      ? { path: `./${lazy.file}`, external: true }
      : undefined,
  )
}

/**
 * Replaces each `import` of node:http. An import evaluates all exports of the module, and its WebSocket
 * export loads Node's copy of undici.
 */
function httpWithoutUndici(build) {
  build.onResolve({ filter: /^node:http$/ }, ({ kind, path }) =>
    kind === 'import-statement' ? { path, namespace: 'builtin' } : undefined,
  )
  build.onLoad({ filter: /./, namespace: 'builtin' }, () => ({
    contents: `export const { createServer, get, METHODS, ServerResponse, STATUS_CODES } = process.getBuiltinModule('node:http')`,
  }))
}

/** Sorts the bundle after its source map, because the bundle's modification time marks the build as complete. */
function mapsFirst({ path }) {
  return path.endsWith('.map') ? -1 : 1
}

/** Replaces a file atomically, so that a program starting at the same time never reads a partial file. */
function replace(path, contents) {
  writeFileSync(`${path}.new`, contents)
  renameSync(`${path}.new`, path)
}

function changedAt(path) {
  return statSync(path).mtimeMs
}

/** Returns the licences of the packages that contain the given files. */
function licencesOf(files) {
  const folders = new Set(files.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? []))
  const licences = [...folders].map((name) => licenceOf(resolve(root, name)))
  return [...new Set(licences)].sort().join(`\n${'-'.repeat(80)}\n\n`)
}

function licenceOf(place) {
  const { name, version, license, author } = JSON.parse(readFileSync(join(place, 'package.json'), 'utf8'))
  const file = readdirSync(place).find((entry) => /^licen[cs]e/i.test(entry))
  const text = file ? readFileSync(join(place, file), 'utf8') : `${license}, ${author?.name ?? author}\n`
  return `${name} ${version}\n\n${text}${notices[name] ?? ''}`
}
