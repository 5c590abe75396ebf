/**
 * Builds and runs two successive releases of examples/next, with the extra routes in test/packages/next. Two server
 * processes share a fleet, and a third runs the same build with the built-in cache of Next.js. All three must give the
 * same responses. They run the lowest version of Next.js that the manual names.
 */
import { existsSync } from 'node:fs'
import { cp, readFile, rm, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { Ringhold } from '#sdk/index.js'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { FreshFolder, printedBy } from './fresh-folder.ts'
import { checksOf, type NextServer, nextIn, polling, startServer } from './next-server.ts'

// Next.js builds send telemetry unless it is disabled.
process.env.NEXT_TELEMETRY_DISABLED = '1'

function start(t: Test, name: string, folder: FreshFolder, cwd: string): Promise<NextServer> {
  const args = [nextIn(folder.path), 'start', '--hostname', '127.0.0.1', '--port', '0']
  return startServer(t, {
    name,
    cwd,
    args,
    env: { RINGHOLD_NODES: folder.node, RINGHOLD_NEXT_NAME: 'example', SOURCE: join(folder.path, 'source.txt') },
  })
}

/**
 * Builds a release of the application, and copies the build to the folder `own` for the server that has no Ringhold
 * cache handlers. That server needs its own copy, because the built-in cache of Next.js writes into the build output.
 */
async function build(t: Test, folder: FreshFolder, release: string): Promise<void> {
  const at = (path: string) => join(folder.path, path)
  await writeFile(at('release.js'), `export const release = '${release}'`)
  await writeFile(at('source.txt'), 'built')
  await writeFile(at('terms.txt'), `terms ${release}`)
  const built = await folder.run('next build')
  t.ok(existsSync(at('.next/prerender-manifest.json')), `release ${release} is built`, { built })
  await rm(at('terms.txt'))
  await rm(at('own'), { recursive: true, force: true })
  await cp(at('.next'), at('own/.next'), { recursive: true, filter: (path) => path !== at('.next/cache') })
  const config = `import config from '../next.config.js'
    const { cacheHandler, cacheHandlers, cacheMaxMemorySize, ...own } = config
    export default own`
  await writeFile(at('own/next.config.mjs'), config)
}

/** Starts the three servers of the current build, and returns the steps that a test applies to all of them. */
async function deploy(t: Test, folder: FreshFolder) {
  const servers = await Promise.all([
    start(t, 'the cache of Next.js', folder, join(folder.path, 'own')),
    start(t, 'the second process', folder, folder.path),
    start(t, 'the first process', folder, folder.path),
  ])
  const [own, second, first] = servers
  const { shows, becomes } = checksOf(t, () => servers)
  return {
    servers,
    own,
    first,
    second,
    shows,
    change: (text: string) => writeFile(join(folder.path, 'source.txt'), text),
    /** Triggers an invalidation. The second process learns of it only through the fleet. */
    trigger: (path: string) => Promise.all([own.request(path), first.request(path)]),
    becomes: (path: string, expected: string) => becomes(path, expected, [own, second]),
  }
}

test("a Next.js application responds alike with the fleet and with Next.js's own cache", async (t) => {
  const folder = await FreshFolder.with(t, 'next')
  const filter = (path: string) => !/(node_modules|package(-lock)?\.json)$/.test(path)
  await cp(resolve(import.meta.dirname, '../../examples/next'), folder.path, { recursive: true, filter })
  const client = await Ringhold.connect({ nodes: folder.node })
  t.teardown(() => client.close())
  const [pages, components] = [client.cache('example-pages'), client.cache('example-components')]
  await build(t, folder, 'one')

  await t.test('the example prints the output that its comments show', async (t) => {
    const text = await readFile(join(folder.path, 'two-processes.js'), 'utf8')
    t.equal(await folder.run('node two-processes.js', { RINGHOLD_NODES: folder.node }), printedBy(text))
  })

  await t.test('the first build', async (t) => {
    const { own, first, second, shows, change, trigger, becomes } = await deploy(t, folder)
    await change('a')
    await shows('/lamp', 'one built')
    await shows('/post/lamps', 'one built')
    await shows('/terms', 'terms one')
    for (const path of ['/post/gone', '/post/unknown', '/unknown']) await shows(path, '404')

    // A result that the first process has computed is served by the second.
    for (const [path, cache, shown] of [
      ['/remote', components, 'one a'],
      ['/data', pages, 'a'],
    ] as const) {
      const before = new Set(await keysOf(cache))
      await checksOf(t, () => [own, first]).shows(path, shown)
      const isNew = (key: string) => /^(sha256:)?[0-9a-f]{64}$/.test(key) && !before.has(key)
      await until(async () => (await keysOf(cache)).some(isNew), `${path} is stored`, polling)
    }
    await change('b')
    await shows('/remote', 'one a')
    await shows('/data', 'a')

    await trigger('/invalidate?tag=lamp')
    await becomes('/lamp', 'one b')
    await shows('/data', 'a')
    await trigger('/invalidate?tag=data')
    await becomes('/data', 'b')
    await trigger('/invalidate?path=/remote')
    await becomes('/remote', 'one b')
    await trigger('/api/revalidate?path=/post/lamps')
    await becomes('/post/lamps', 'one b')

    await change('c')
    await trigger('/invalidate?path=/lamp')
    await becomes('/lamp', 'one c')

    await change('d')
    await trigger('/invalidate?tag=lamp&profile=max')
    for (const { name, request } of [own, second]) {
      const stale = await until(
        () => request('/lamp').then((reply) => reply.cache !== 'HIT' && reply),
        'stale',
        polling,
      )
      t.match(stale, { cache: 'STALE', shown: 'one c' }, `${name} serves the stale page while it is regenerated`)
    }
    await becomes('/lamp', 'one d')

    await change('huge')
    await trigger('/api/revalidate?path=/post/lamps')
    await becomes('/post/lamps', 'one huge')
    t.ok(existsSync(join(folder.path, 'own/.next/server/route-cache')), 'the reference used the cache of Next.js')
  })

  await build(t, folder, 'two')

  await t.test('the second build, on the same fleet', async (t) => {
    const { servers, shows, change, trigger, becomes } = await deploy(t, folder)
    await change('e')
    for (const path of ['/lamp', '/post/lamps']) {
      await shows(path, 'two built')
      for (const { name, request } of servers) {
        const scripts = new Set((await request(path)).html.match(/\/_next\/static\/[^"\\]+\.js/g))
        const statuses = await Promise.all([...scripts].map(async (script) => (await request(script)).status))
        t.strictSame([...new Set(statuses)], [200], `${name}: the scripts of ${path} exist`)
      }
    }
    await shows('/remote', 'two e')
    await trigger('/invalidate?tag=lamp')
    await becomes('/lamp', 'two e')

    await Promise.all([pages.clear(), components.clear()])
    await shows('/terms', 'terms two')
    await shows('/post/lamps', 'two built')
    await shows('/post/gone', '404')
    await shows('/lamp', 'two e')
  })
})

async function keysOf(cache: { keys(): AsyncIterable<string> }): Promise<string[]> {
  const keys: string[] = []
  for await (const key of cache.keys()) keys.push(key)
  return keys
}
