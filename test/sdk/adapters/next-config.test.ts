import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { buildSync } from 'esbuild'
import { createTestFleet } from '#node/testing/test-fleet.js'
import { withRinghold } from '#sdk/adapters/next.js'
import { Ringhold } from '#sdk/index.js'
import { freePorts } from '#support/free-ports.ts'
import { test } from '#tap'

interface Config {
  cacheHandler?: string
  cacheHandlers?: Record<string, string>
  cacheMaxMemorySize?: number
  [name: string]: unknown
}

const { cacheHandler = '', cacheHandlers } = withRinghold<Config>({ cacheComponents: true })

test("the handler for 'use cache' is named only for that feature or the option", async (t) => {
  const rows: [Config, boolean | undefined, typeof cacheHandlers, number | undefined][] = [
    [{}, undefined, undefined, 0],
    [{ cacheComponents: true }, undefined, cacheHandlers, 0],
    [{ experimental: { useCache: true } }, undefined, cacheHandlers, 0],
    [{ cacheMaxMemorySize: 5 }, true, cacheHandlers, 0],
    [{ cacheComponents: true }, false, undefined, undefined],
  ]
  for (const [config, useCache, handlers, memory] of rows) {
    const wrapped = withRinghold(Object.freeze(config), { useCache })
    t.strictSame(
      [wrapped.cacheHandler, wrapped.cacheHandlers, wrapped.cacheMaxMemorySize],
      [cacheHandler, handlers, memory],
    )
  }
  t.strictSame([cacheHandler, cacheHandlers?.default ?? '', cacheHandlers?.remote ?? ''].map(existsSync), [
    true,
    true,
    true,
  ])
})

test('a configuration may be a function, a promise or CommonJS, and keeps its other settings', async (t) => {
  const config = { cacheComponents: true, env: { OWN: '1' }, cacheHandlers: { sessions: 'own.js' } }
  const expected = withRinghold(config)
  t.match(expected, { env: { OWN: '1' }, cacheHandlers: { ...cacheHandlers, sessions: 'own.js' } })
  t.strictSame(withRinghold((phase: string) => ({ ...config, phase }))('build'), { ...expected, phase: 'build' })
  t.strictSame(await withRinghold(async () => config)(), expected)
  t.strictSame(await withRinghold(Promise.resolve(config)), expected)
  const small = withRinghold(config, { localBytesMax: 5 })
  t.strictSame(
    [withRinghold(small), process.env.NEXT_RINGHOLD_OPTIONS],
    [small, '{"localBytesMax":5}'],
    'wrapped twice',
  )
  const former = { experimental: { useCache: true, cacheHandlers: config.cacheHandlers } }
  t.strictSame(withRinghold(former).experimental.cacheHandlers, expected.cacheHandlers)
  t.strictSame(createRequire(import.meta.url)('@ringhold/sdk/next').withRinghold(config), expected)
})

test('bundled code can import a configuration that uses `withRinghold`', async (t) => {
  const entryPoints = [join(dirname(cacheHandler), 'next-config.js')]
  const options = { bundle: true, write: false, platform: 'node', logLevel: 'silent' } as const
  const module = { exports: { withRinghold } }
  const code = buildSync({ entryPoints, ...options }).outputFiles[0]?.text ?? ''
  new Function('module', 'require', code)(module, createRequire(import.meta.url))
  t.match(module.exports.withRinghold({ basePath: '/shop' }), { basePath: '/shop' })
})

test("a handler of one's own is never replaced, and invalid options are refused", async (t) => {
  const rows: [unknown, object, string][] = [
    [{ cacheHandler: 'own.js' }, {}, '`cacheHandler` (own.js)'],
    [{ cacheComponents: true, cacheHandlers: { remote: 'own.js' } }, {}, '`cacheHandlers.remote` (own.js)'],
    [
      { experimental: { useCache: true, cacheHandlers: { default: 'own.js' } } },
      {},
      '`cacheHandlers.default` (own.js)',
    ],
    [undefined, {}, 'not undefined'],
    [{}, { name: 'shop' }, 'RINGHOLD_NEXT_NAME'],
    [{}, { useCache: 'yes' }, 'not "yes"'],
    [{}, { localBytesMax: -1 }, 'not -1'],
    [{}, { nodes: 'cache:7001' }, 'unknown option `nodes`'],
  ]
  for (const [config, options, message] of rows)
    t.throws(() => withRinghold(config as object, options), { code: 'RINGHOLD_BAD_OPTION', message })
})

test('Next.js 16.0 to 16.3 gets one warning in a process, and any other or unreadable version gets none', async (t) => {
  const top = mkdtempSync(join(tmpdir(), 'ringhold-next-'))
  t.teardown(() => rmSync(top, { recursive: true }))
  const commonJs = createRequire(import.meta.url).resolve('@ringhold/sdk/next')
  const program = `import('${import.meta.resolve('#sdk/adapters/next.js')}').then(({ withRinghold }) =>
    withRinghold(withRinghold(require(${JSON.stringify(commonJs)}).withRinghold({}))))`
  /** Creates a folder with a program, in which Next.js has the given package.json. */
  function projectWith(manifest?: string): string {
    const folder = mkdtempSync(join(top, 'site-'))
    mkdirSync(join(folder, 'node_modules/next'), { recursive: true })
    if (manifest !== undefined) writeFileSync(join(folder, 'node_modules/next/package.json'), manifest)
    writeFileSync(join(folder, 'main.cjs'), program)
    return folder
  }
  const on = (version: string) => projectWith(JSON.stringify({ version }))
  const rows: [title: string, program: string, cwd: string, warnedOf: string[]][] = [
    ['the first version', on('16.0.0'), top, ['16.0.0']],
    ["the program's version counts", on('16.3.8'), on('16.4.0'), ['16.3.8']],
    ["the working directory's is the fallback", projectWith(), on('16.2.0-canary.1'), ['16.2.0-canary.1']],
    ['the oldest supported version', on('16.4.0'), on('16.3.8'), []],
    ['a two-digit minor version', on('16.10.0'), top, []],
    ['version 15', on('15.5.0'), top, []],
    ['a damaged package', projectWith('{'), top, []],
    ['no package', projectWith(), top, []],
  ]
  for (const [title, folder, cwd, warnedOf] of rows) {
    const { stderr } = await promisify(execFile)(process.execPath, [join(folder, 'main.cjs')], { cwd, env: {} })
    const warnings = stderr.split('\n').filter((line) => line.includes('Warning:'))
    const versions = warnings.map((line) => /Ringhold needs Next\.js 16\.4 .* is Next\.js (\S+),/.exec(line)?.[1])
    t.strictSame(versions, warnedOf, title)
  }
})

test('`next dev` keeps the cache of Next.js unless RINGHOLD_NODES and RINGHOLD_NEXT_NAME are set', async (t) => {
  const both = { RINGHOLD_NODES: 'http://127.0.0.1:7001', RINGHOLD_NEXT_NAME: 'shop' }
  t.intercept(process, 'env', { value: { __NEXT_DEV_SERVER: '1' } })
  for (const missing in both) {
    Object.assign(process.env, both, { [missing]: '' })
    t.strictSame(withRinghold({ basePath: '/shop' }), { basePath: '/shop' }, missing)
  }
  Object.assign(process.env, both)
  t.equal(withRinghold<Config>({}).cacheHandler, cacheHandler)
})

test('the configuration ends only a production server that has a fleet but no valid name', async (t) => {
  const exits = t.capture(process, 'exit', () => {})
  t.capture(console, 'error', () => {})
  const titleBefore = process.title
  t.teardown(() => void Object.assign(process, { title: titleBefore }))
  const RINGHOLD_NODES = 'http://127.0.0.1:7001'
  const rows: [title: string, variables: object, exits: boolean][] = [
    ['next-server (v16)', { RINGHOLD_NODES }, true],
    ['next-server (v16)', { RINGHOLD_NODES, RINGHOLD_NEXT_NAME: 'Shop' }, true],
    ['next-server (v16)', { RINGHOLD_NODES, RINGHOLD_NEXT_NAME: 'shop' }, false],
    ['next-server (v16)', { RINGHOLD_NODES, __NEXT_DEV_SERVER: '1' }, false],
    ['next-server (v16)', {}, false],
    ['next-build (v16)', { RINGHOLD_NODES }, false],
    ['node', { RINGHOLD_NODES }, false],
  ]
  for (const [title, variables, isEnded] of rows) {
    const { restore } = t.intercept(process, 'env', { value: variables })
    process.title = title
    withRinghold({})
    restore()
    t.strictSame(
      exits().map(({ args }) => args),
      isEnded ? [[2]] : [],
      `${title} ${JSON.stringify(variables)}`,
    )
  }
})

test('the options that a configuration function passes enter the snapshot to which `next dev` resets', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-next-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  // test/packages/next-setup.long.ts reloads the variables of a real server.
  const file = join(folder, 'node_modules/@next/env/index.js')
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, 'exports.updateInitialEnv = (more) => Object.assign(exports, more)')
  const snapshot = createRequire(import.meta.url)(file)
  const shared = withRinghold({}, { localBytesMax: 5 })
  withRinghold((localBytesMax: number) => withRinghold(shared, { localBytesMax }))(6)
  t.equal(snapshot.NEXT_RINGHOLD_OPTIONS, '{"localBytesMax":6}')
})

test("RINGHOLD_NEXT_NAME names a server's caches, and a production server with a fleet exits without it", async (t) => {
  const fleet = await createTestFleet({ nodes: 1 })
  t.teardown(() => fleet.close())
  await using client = await Ringhold.connect({ nodes: fleet.urls })
  const cwd = mkdtempSync(join(tmpdir(), 'ringhold-next-'))
  t.teardown(() => rmSync(cwd, { recursive: true }))
  /** Stores data through the shipped handler in a new process, and returns its log and any other exit code than 0. */
  async function store(key: string, env: object): Promise<string> {
    const code = `const { default: Pages } = await import(require('node:url').pathToFileURL(process.argv[1]))
      await import(new URL('next-from-env.js?copy', require('node:url').pathToFileURL(process.argv[1])))
      await new Pages({ serverDistDir: 'out/server' }).set('${key}', { kind: 'FETCH' })`
    const args = ['-e', `(async () => { ${code} })()`, cacheHandler]
    return promisify(execFile)(process.execPath, args, { cwd, env: { ...env } }).then(
      ({ stderr }) => stderr,
      ({ stderr, code }) => `${stderr}exit ${code}`,
    )
  }
  const standalone = { __NEXT_PRIVATE_STANDALONE_CONFIG: '{"distDir":"./out"}' }
  const server = { ...standalone, RINGHOLD_NODES: fleet.urls.join(), RINGHOLD_NEXT_NAME: 'shop' }
  const { env } = withRinghold<{ env?: object }>({})
  const building = { ...env, NEXT_PHASE: 'phase-production-build', RINGHOLD_NODES: server.RINGHOLD_NODES }
  t.notMatch(await store('built', building), /RINGHOLD_N|exit \d/)
  const longest = 'n'.repeat(53)
  const rows: [key: string, variables: object, log: RegExp][] = [
    ['named', {}, /^$/],
    ['longest', { RINGHOLD_NEXT_NAME: longest }, /^$/],
    ['development', { __NEXT_DEV_SERVER: '1' }, /^$/],
    ['like-development', { RINGHOLD_NEXT_NAME: 'shop-dev' }, /^$/],
    ['unnamed', { RINGHOLD_NEXT_NAME: '' }, /^Ringhold stops.*RINGHOLD_NEXT_NAME is not set.*\nexit 2$/],
    ['neither', { RINGHOLD_NEXT_NAME: '', RINGHOLD_NODES: '' }, /^Ringhold caches nothing.*NEXT_NAME is not set.*\n$/],
    ['bad-token', { RINGHOLD_TOKEN: 'not a token' }, /^Ringhold stops.*RINGHOLD_TOKEN.*\nexit 2$/],
    ['bad-in-dev', { RINGHOLD_NEXT_NAME: 'Shop', __NEXT_DEV_SERVER: '1' }, /^Ringhold caches nothing.*"Shop".*\n$/],
    ['bad-name', { RINGHOLD_NEXT_NAME: 'Staging' }, /^Ringhold.*RINGHOLD_NEXT_NAME.*"Staging".*\nexit 2$/],
    ['too-long', { RINGHOLD_NEXT_NAME: `${longest}n` }, /^Ringhold.*RINGHOLD_NEXT_NAME must be 1 to 53 .*\nexit 2$/],
    ['no-nodes', { RINGHOLD_NODES: '' }, /^Ringhold.*RINGHOLD_NODES is not set.*\n$/],
    ['outage', { RINGHOLD_NODES: `http://127.0.0.1:${await freePorts(1)}` }, /Next.js cache failed: .*127.0.0.1/],
  ]
  await Promise.all(rows.map(async ([key, own, log]) => t.match(await store(key, { ...server, ...own }), log, key)))
  const stored: Record<string, string> = {}
  for (const name of ['pages', 'shop-pages', 'shop-pages-dev', 'shop-dev-pages', `${longest}-pages`])
    for await (const key of client.cache(name).keys()) if (key !== 'clock:') stored[key] = name
  t.strictSame(stored, {
    named: 'shop-pages',
    longest: `${longest}-pages`,
    development: 'shop-pages-dev',
    'like-development': 'shop-dev-pages',
  })
})
