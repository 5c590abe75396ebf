import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { runInNewContext } from 'node:vm'
import { build, buildSync, type Plugin } from 'esbuild'
import * as edge from '#sdk/adapters/edge.js'
import * as next from '#sdk/adapters/next.js'
import * as sdk from '#sdk/index.js'
import { test } from '#tap'
import { root } from '../../lockfiles/projects.ts'

const example = join(root, 'test/packages/next-site/files')

const { exports } = JSON.parse(readFileSync(join(root, 'sdk/package.json'), 'utf8'))
const entryPoints = Object.keys(exports)
  .filter((path) => !/internal|package\.json/.test(path))
  .map((path) => `@ringhold/sdk${path.slice(1)}`)

/** Bundles a module for the edge runtime, and runs it without any module or global of Node.js. */
function loadAtEdge(contents: string) {
  const options = { bundle: true, write: false, conditions: ['edge-light'], globalName: 'site', tsconfigRaw: '{}' }
  const [bundle] = buildSync({ stdin: { contents, resolveDir: example }, ...options }).outputFiles ?? []
  return runInNewContext(`${bundle?.text}; site`, { process: { env: {} }, TextEncoder })
}

const shipped = next.withRinghold({ cacheComponents: true }) as {
  cacheHandler?: string
  cacheHandlers?: { default: string }
}
const handlerFiles = {
  "a site's own handlers": ['./cache/pages.js', './cache/components.js'],
  'the handlers of `withRinghold`': [shipped.cacheHandler, shipped.cacheHandlers?.default],
}

for (const [subject, [pagesFile, componentsFile]] of Object.entries(handlerFiles)) {
  test(`${subject} load without Node.js, cache nothing, and refuse invalidations`, async (t) => {
    const contents = `export { default as Pages } from ${JSON.stringify(pagesFile)}
      export { default as components } from ${JSON.stringify(componentsFile)}
      export { client } from './cache/client.js'`
    const { Pages, components, client } = loadAtEdge(contents)
    const pages = new Pages()
    await pages.set('data', { kind: 'FETCH' })
    t.strictSame([await pages.get('data'), await components.get('price')], [null, undefined])
    await pages.revalidateTag([])
    const refused = { code: 'RINGHOLD_UNSUPPORTED', message: /edge runtime/ }
    await t.rejects(pages.revalidateTag('prices'), refused)
    await t.rejects(components.updateTags(['prices']), refused)
    await t.rejects((await client.connect()).cache('users').delete('ada'), refused)
  })
}

test('a bundler that sets `edge-light` gets the real SDK if it also names a runtime with sockets', async (t) => {
  const contents = entryPoints.map((name) => `import('${name}'); require('${name}')`).join(';')
  async function filesFor(...conditions: string[]) {
    const empty: Plugin = { name: 'empty', setup: ({ onLoad }) => onLoad({ filter: /./ }, () => ({ contents: '' })) }
    const stdin = { contents, resolveDir: example }
    const { metafile } = await build({
      stdin,
      conditions,
      bundle: true,
      write: false,
      tsconfigRaw: '{}',
      metafile: true,
      plugins: [empty],
    })
    return Object.keys(metafile.inputs)
  }
  const real = await filesFor()
  t.strictNotSame(await filesFor('edge-light', 'worker'), real)
  for (const runtime of ['node', 'deno', 'bun', 'workerd'])
    t.strictSame(await filesFor('edge-light', runtime), real, runtime)
})

test('edge code can import every name of the client and the handlers', async (t) => {
  t.strictSame(Object.keys(edge).sort(), Object.keys({ ...sdk, ...next }).sort())
})

test('every entry point loads without Node.js, and has all its names', async (t) => {
  for (const name of entryPoints) {
    const { imported, required } = loadAtEdge(
      `export * as imported from '${name}'; export const required = require('${name}')`,
    )
    const missing = Object.keys(await import(name)).filter((each) => !(each in imported && each in required))
    t.strictSame(missing, [], name)
  }
})

test('edge code can create an adapter, whose calls reject', async (t) => {
  const { calls } = loadAtEdge(`import { Ringhold } from '@ringhold/sdk'
    import { KeyvRinghold } from '@ringhold/sdk/keyv'
    import { msgpack } from '@ringhold/sdk/msgpack'
    import { startTracing } from '@ringhold/sdk/opentelemetry'
    import { flexibleRateLimiter } from '@ringhold/sdk/rate-limit'
    import driver from '@ringhold/sdk/unstorage'
    startTracing()
    const cache = Ringhold.fromEnv().cache('a', { codec: msgpack })
    const [keyv, limiter, storage] = [new KeyvRinghold(cache), new (flexibleRateLimiter(cache))({}), driver({ cache })]
    export const calls = [() => keyv.delete('a'), () => limiter.consume('a'), () => storage.removeItem('a')]`)
  for (const call of calls) await t.rejects(call(), { code: 'RINGHOLD_UNSUPPORTED' })
})

test('the manual prints the handler files that the tests run', async (t) => {
  const manual = readFileSync(join(root, 'examples/recipes/next-handlers.md'), 'utf8')
  for (const file of ['cache/client.js', 'cache/pages.js', 'cache/components.js'])
    t.ok(manual.includes(`// ${file}\n${readFileSync(join(example, file), 'utf8')}`), file)
})
