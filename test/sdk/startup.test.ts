import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import { ringholdDriver } from '#sdk/adapters/unstorage.js'
import * as sdk from '#sdk/index.js'
import { RingholdError } from '#sdk/protocol/index.js'
import { Ring } from '#sdk/ring/index.js'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { stateFolder } from '../cli/ringhold.ts'
import { fakeFleet } from './fake-fleet.ts'

const entry = fileURLToPath(new URL('../../sdk/dist/index.js', import.meta.url))

test('the bundled client shares its classes with the other entry points, and keeps their names', async (t) => {
  await using cache = await sdk.Ringhold.connect({ nodes: (await fakeFleet(t, 1)).urls })
  t.equal(sdk.RingholdError, RingholdError)
  t.ok(cache.ring instanceof Ring)
  const handle = ringholdDriver({ nodes: 'http://127.0.0.1:7001' }).getInstance()
  t.equal(handle.constructor, cache.cache('a').constructor)
  t.strictSame(
    [sdk.Ringhold, handle.constructor, sdk.RingholdPartialError].map(({ name }) => name),
    ['Ringhold', 'Cache', 'RingholdPartialError'],
  )
})

test('streams need neither undici nor TLS, and POST requests work even if undici cannot be loaded', async (t) => {
  const options = { nodes: (await fakeFleet(t, 1)).urls, timeoutMs: patienceMs, connectTimeoutMs: patienceMs }
  const contents = `
    import { Ringhold } from ${JSON.stringify(entry)}
    const options = ${JSON.stringify(options)}
    const [cache, posting] = [new Ringhold(options), new Ringhold({ ...options, transport: 'post' })]
    await cache.set('a', 1)
    const results = [await cache.get('a'), process.moduleLoadList.filter((name) => / (https|tls)$/.test(name))]
    await posting.set('a', 2)
    results.push(await posting.get('a'))
    await Promise.all([cache.close(), posting.close()])
    console.log(JSON.stringify(results))`
  // An ES module bundle without a definition of `require` cannot load undici.
  const resolveDir = stateFolder(t)
  const bundle = await build({
    stdin: { contents, resolveDir },
    bundle: true,
    platform: 'node',
    format: 'esm',
    write: false,
  })
  const program = join(resolveDir, 'program.mjs')
  writeFileSync(program, bundle.outputFiles[0]?.text ?? '')
  const { stdout } = await promisify(execFile)(process.execPath, [program], { env: {} })
  t.strictSame(JSON.parse(stdout), [1, [], 2])
})

test('POST requests work without WebAssembly', async (t) => {
  const options = { nodes: (await fakeFleet(t, 1)).urls, timeoutMs: patienceMs, connectTimeoutMs: patienceMs }
  const program = `
    const { Ringhold } = await import(${JSON.stringify(entry)})
    const cache = new Ringhold({ ...${JSON.stringify(options)}, transport: 'post' })
    await cache.set('a', 1)
    console.log(JSON.stringify(await cache.get('a')))
    await cache.close()`
  const words = ['--jitless', '--input-type=module', '--eval', program]
  t.equal((await promisify(execFile)(process.execPath, words, { env: {} })).stdout, '1\n')
})

test('both builds can be bundled with a version of undici that has moved its private files', async (t) => {
  const alias = { undici: stateFolder(t) }
  for (const file of [entry, join(entry, '../commonjs/index.js')])
    await t.resolves(build({ entryPoints: [file], alias, bundle: true, platform: 'node', write: false }), file)
})
