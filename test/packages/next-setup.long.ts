/** Tests the setups of `withRinghold` that have no counterpart with the cache of Next.js. */
import { cp, readFile, rm, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { createTestFleet } from '#node/testing/test-fleet.js'
import { Ringhold } from '#sdk/index.js'
import { until } from '#support/until.ts'
import root, { type Test, test } from '#tap'
import { root as repository } from '../lockfiles/projects.ts'
import { FreshFolder } from './fresh-folder.ts'
import { checksOf, type NextServer, polling } from './next-server.ts'
import { Shop } from './next-shop.ts'
import { smallSite } from './next-small-site.ts'

const timeout = 1_800_000
root.setTimeout(2 * timeout)

async function checkEndsWithoutName(t: Test, { name, exitCode, log }: NextServer): Promise<void> {
  await until(() => exitCode() !== undefined && log().includes('Ringhold stops'), `${name} ends`, polling)
  t.equal(exitCode(), 2)
  t.match(log().match(/^.*ringhold.*$/gim), { length: 1, 0: /RINGHOLD_NEXT_NAME is not set/ })
}

test('standalone servers share pages, data and invalidations only under the same name', { timeout }, async (t) => {
  const { path } = await FreshFolder.with(t, 'next-site')
  const fleet = await createTestFleet()
  t.teardown(() => fleet.close())
  const setup = {
    project: path,
    cache: 'withRinghold',
    nodes: fleet.urls,
    model: 'components',
    mode: 'standalone',
  } as const
  const shop = await Shop.create(t, { ...setup, name: 'shop' })
  await shop.deploy()
  const [first, second] = shop.servers
  const staging = await shop.start('the same image as staging', { RINGHOLD_NEXT_NAME: 'staging' })
  const alone = await shop.start('the same image without a fleet', { RINGHOLD_NODES: '' })
  await checkEndsWithoutName(t, await shop.start('the same image without a name', { RINGHOLD_NEXT_NAME: '' }))
  const blog = await Shop.create(t, { ...setup, name: 'blog' })
  await blog.deploy()
  const others = [staging, ...blog.servers.slice(0, 1)]
  const own = checksOf(t, () => shop.servers)
  const paths = { '/post/later': 'a page', '/account': 'fetched data', '/stock': "a 'use cache' result" }
  const expected = (path: string, text: string) => (path === '/account' ? `guest ${text}` : text)

  for (const path in paths) await own.becomes(path, expected(path, 'a'))
  shop.text = blog.text = 'b'
  for (const path in paths) await checksOf(t, () => [...others, alone]).shows(path, expected(path, 'b'))
  for (const path in paths) await own.shows(path, expected(path, 'a'))

  shop.text = blog.text = 'c'
  for (const tag of ['headline', 'news', 'stock']) await first?.request(`/invalidate?tag=${tag}`)
  await own.becomes('/', 'public c', second && [second])
  for (const path of ['/account', '/stock']) {
    await own.becomes(path, expected(path, 'c'))
    await checksOf(t, () => others).shows(path, expected(path, 'b'))
  }
  await checksOf(t, () => [...others, alone]).shows('/', 'public a')

  await alone.request('/invalidate?tag=headline')
  await checksOf(t, () => [alone]).becomes('/', 'public c')
  const marking = await shop.start('the same image without a fleet, which marks a tag as stale', { RINGHOLD_NODES: '' })
  await checksOf(t, () => [marking]).shows('/', 'public a')
  await marking.request('/invalidate?tag=headline&profile=max')
  await checksOf(t, () => [marking]).becomes('/', 'public c')
  t.match(alone.log().match(/^.*ringhold.*$/gim), { length: 1, 0: /RINGHOLD_NODES is not set/ })
})

test('a site stays current if builds are copied over each other, and `next dev` has its own caches', {
  timeout,
}, async (t) => {
  const { path: project } = await FreshFolder.with(t, 'next-site')
  const { folder, content, fleet, build, start } = await smallSite(t, project, 'copied')
  const copy = (from: string, to: string) =>
    cp(from, to, {
      ...{ recursive: true, preserveTimestamps: true, verbatimSymlinks: true },
      filter: (path) => !path.endsWith('.next/cache/turbopack'),
    })
  for (const release of ['a', 'b']) {
    content.text = release
    // A build needs neither variable.
    await build(release === 'a' ? { RINGHOLD_NEXT_NAME: '' } : { RINGHOLD_NODES: '' })
    await copy(folder, join(project, `release-${release}`))
  }
  await using client = await Ringhold.connect({ nodes: fleet.urls })

  for (const mode of ['start', 'standalone'] as const) {
    await t.test(`builds A, B and A again: ${mode}`, { timeout }, async (t) => {
      await client.cache('production-pages').clear()
      for (const [at, release] of ['a', 'b', 'a'].entries()) {
        const output = join(project, `release-${release}`)
        async function deploy(target: string): Promise<NextServer> {
          if (mode === 'start') return copy(output, target).then(() => start(mode, target))
          await copy(join(output, '.next/standalone'), target)
          await copy(join(output, '.next/static'), join(target, basename(folder), '.next/static'))
          return start(mode, join(target, basename(folder)))
        }
        const servers = [await deploy(join(project, `${mode}-kept`)), await deploy(join(project, `${mode}-${at}`))]
        const { shows, becomes } = checksOf(t, () => servers)
        content.text = `live${at}`
        await shows('/', release)
        // Standalone output lacks the data of its build, so the first deploy fetches the menu and the others reuse it.
        const menu = mode === 'start' ? release : 'live0'
        for (const [caller, server] of servers.entries()) {
          if (at > 0 || caller > 0) content.text = `news${at}${caller}`
          await server.request('/invalidate?tag=news')
          await becomes('/account', `${menu} ${content.text}`, servers.toSpliced(caller, 1))
        }
        await Promise.all(servers.map(({ stop }) => stop()))
      }
    })
  }

  await t.test('`next dev` and its workers keep their own caches when .env is reloaded', { timeout }, async (t) => {
    await client.cache('production-pages').clear()
    await rm(join(folder, '.next/standalone'), { recursive: true })
    await writeFile(join(folder, '.env.local'), 'SAVED=0')
    const server = await start('dev')
    let saved = 0
    async function isReloaded() {
      if (server.log().includes('Reload env')) return true
      await writeFile(join(folder, '.env.local'), `SAVED=${++saved}`)
      return false
    }
    await until(isReloaded, '.env.local is reloaded', { everyMs: 1_000, withinMs: 120_000 })
    content.text = 'dev'
    t.equal((await server.request('/dish/dev')).shown, 'dev')
    await until(async () => (await client.cache('production-pages-dev').count()) > 0, 'the data is stored', polling)
    t.equal(await client.cache('production-pages').count(), 0)
    t.notMatch(server.log(), /Ringhold/)
    await server.stop()
  })

  await t.test('a server without RINGHOLD_NODES applies its own invalidations', { timeout }, async (t) => {
    const release = join(project, 'release-b')
    const folders = { start: release, standalone: join(release, '.next/standalone', basename(folder)) }
    for (const mode of ['start', 'standalone'] as const) {
      for (const query of ['tag=menu', 'tag=menu&profile=max', 'path=/']) {
        const server = await start(mode, folders[mode], { RINGHOLD_NODES: '' })
        const { shows, becomes } = checksOf(t, () => [server])
        content.text = 'changed'
        await shows('/', 'b')
        await server.request(`/invalidate?${query}`)
        await becomes('/', 'changed')
        await shows('/', 'changed')
        await server.stop()
      }
    }
  })

  await t.test('only a production server with RINGHOLD_NODES and without a name ends', { timeout }, async (t) => {
    const release = join(project, 'release-b')
    const folders = { dev: folder, start: release, standalone: join(release, '.next/standalone', basename(folder)) }
    const [noNodes, noName] = [{ RINGHOLD_NODES: '' }, { RINGHOLD_NEXT_NAME: '' }]
    content.text = 'b'
    for (const mode of ['dev', 'start', 'standalone'] as const) {
      for (const variables of [noName, noNodes, { ...noNodes, ...noName }]) {
        const server = await start(mode, folders[mode], variables)
        if (mode === 'dev' || variables !== noName) t.equal((await server.request('/')).shown, 'b')
        else {
          // Standalone output without 'use cache' runs no code of the SDK before its first request.
          if (mode === 'standalone') await t.rejects(server.request('/'))
          await checkEndsWithoutName(t, server)
        }
        await server.stop()
      }
    }
  })
})

test('a site works if its instrumentation traces, and its middleware imports every entry point', {
  timeout,
}, async (t) => {
  const { path: project } = await FreshFolder.with(t, 'next-site')
  const { folder, build, start } = await smallSite(t, project, 'edge')
  const { exports } = JSON.parse(await readFile(join(project, 'node_modules/@ringhold/sdk/package.json'), 'utf8'))
  const paths = Object.keys(exports).filter((path) => !/internal|package\.json/.test(path))
  const imports = paths.map((path, at) => `import * as entry${at} from '@ringhold/sdk${path.slice(1)}'\n`)
  const loaded = `[${paths.map((_, at) => `entry${at}`)}].filter((entry) => Object.values(entry).length > 0).length`
  const middleware = `export const middleware = ({ url }) =>
    url.endsWith('/edge') ? new Response(\`<p>\${process.env.NEXT_RUNTIME} \${${loaded}}</p>\`) : undefined`
  await writeFile(join(folder, 'middleware.js'), imports.join('') + middleware)
  await cp(join(repository, 'node_modules/@opentelemetry/api'), join(project, 'node_modules/@opentelemetry/api'), {
    recursive: true,
  })
  await build()
  const server = await start('start')
  const { shows } = checksOf(t, () => [server])
  await shows('/', 'built')
  await shows('/edge', `edge ${paths.length}`)
})

const year = 31_536_000

/**
 * Each site's fresh pages with their own `s-maxage`, and a page whose lifetime of five minutes has passed. Next.js
 * sends no `s-maxage` with a fallback shell, but renders the shell again by its lifetime.
 */
const lifetimes = {
  locales: {
    fresh: { '/': year, '/fr': year, '/post/hourly': 3600, '/fr/post/hourly': 3600, '/fr/post/draft': 3600 },
    overdue: '/fr/post/overdue',
  },
  shells: { fresh: { '/': year, '/hourly': 3600, '/feed': 3600, '/product/lamp': undefined }, overdue: '/overdue' },
}

for (const version of ['next-site', 'next'] as const) {
  test(`only in an outage, a CDN may keep a prerendered page for just a minute: ${version}`, { timeout }, async (t) => {
    const { path: project } = await FreshFolder.with(t, version)
    for (const name of ['locales', 'shells'] as const) {
      await t.test(name, { timeout }, async (t) => {
        const { content, fleet, build, start, age } = await smallSite(t, project, name)
        const { fresh, overdue } = lifetimes[name]
        await build()
        await age(600)
        const server = await start('start')
        Object.assign(content, { text: 'rendered', requested: [] })
        async function visit(path: string) {
          const { shown, cache, headers } = await server.request(path)
          const cacheControl = headers.get('cache-control') ?? ''
          const seconds = /s-maxage=(\d+)/.exec(cacheControl)?.[1]
          return { page: { path, shown, cache, seconds: seconds ? Number(seconds) : undefined }, cacheControl }
        }
        const visitAll = () => Promise.all(Object.keys(fresh).map(visit))

        const before = await visitAll()
        t.strictSame(Object.fromEntries(before.map(({ page }) => [page.path, page.seconds])), fresh)
        await fleet.freeze('node-1')
        const shortened = before.map(({ page }) => ({ ...page, seconds: page.seconds && 60 }))
        for (let round = 0; round < 2; round++)
          t.strictSame(
            (await visitAll()).map(({ page }) => page),
            shortened,
          )
        t.strictSame(content.requested, [], 'no fresh page is rendered during the outage')
        t.match((await visit(overdue)).page, { shown: 'built', cache: 'STALE', seconds: 60 })
        await checksOf(t, () => [server]).becomes(overdue, 'rendered')

        fleet.thaw('node-1')
        await until(async () => (await visitAll()).every(({ page }) => page.seconds !== 60), 'the outage ends', polling)
        t.strictSame(await visitAll(), before)
        t.strictSame([...new Set(content.requested)], ['/overdue'], 'nor after it')
      })
    }
  })
}
