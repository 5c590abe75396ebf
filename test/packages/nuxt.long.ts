/** Runs the manual's recipes for Nuxt with real builds, through an upgrade, deploys, a purge and an outage. */
import { mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createTestFleet } from '#node/testing/test-fleet.js'
import { Ringhold } from '#sdk/index.js'
import { until } from '#support/until.ts'
import t, { type Test, test } from '#tap'
import { root } from '../lockfiles/projects.ts'
import { FreshFolder } from './fresh-folder.ts'
import { copyRecipe, writePrintedFile } from './printed-files.ts'
import {
  build,
  buildSecrets,
  deploy,
  endOfServer,
  filesWith,
  type SiteServer,
  serve,
  usePreviousSdk,
  useWholeNames,
} from './site-processes.ts'

const { path: project, node } = await FreshFolder.with(t, 'nuxt')
writePrintedFile(project, 'server/plugins/ringhold.ts')
copyRecipe('nuxt-purge.ts', project, 'server/utils/purge.ts')
const nuxt = 'node_modules/nuxt/bin/nuxt.mjs'

/** Requests a page, checks that it shows a text and that its scripts load, and returns its HTML. */
async function visit(t: Test, { url }: SiteServer, path: string, text: string): Promise<string> {
  const html = await (await fetch(url + path)).text()
  const scripts = [...html.matchAll(/<script[^>]* src="([^"]+)"/g)].map(([, source]) => url + source)
  const statuses = await Promise.all(scripts.map(async (script) => (await fetch(script)).status))
  t.strictSame([/<p>(.*?)<\/p>/.exec(html)?.[1], new Set(statuses)], [text, new Set([200])], `${path}: ${text}`)
  return html
}

/** Reads an item of a mount through a server, or writes it first. Returns the status if the request fails. */
async function item({ url }: SiteServer, path: string, body?: string): Promise<string | number> {
  const reply = await fetch(`${url}/api/${path}`, body === undefined ? {} : { method: 'PUT', body })
  return reply.ok ? reply.text() : reply.status
}

test('a site is built without a fleet, and survives a deploy, a purge, a rollback and an outage', async (t) => {
  const usePrintedNames = useWholeNames(join(project, 'server/plugins/ringhold.ts'))
  const logs = [await build(t, project, [nuxt, 'build'])]
  const [first, previous] = [deploy(t, join(project, '.output')), deploy(t, join(project, '.output'))]
  await usePreviousSdk(join(previous, 'server'))
  usePrintedNames()
  const page = join(project, 'app/app.vue')
  writeFileSync(page, readFileSync(page, 'utf8').replace('first build', 'second build'))
  logs.push(await build(t, project, [nuxt, 'build'], buildSecrets))
  const second = deploy(t, join(project, '.output'))
  t.notMatch(logs.join(), /RINGHOLD_|RingholdWarning/)
  t.ok(filesWith(second, ['second build']).length > 0, 'the search finds what the output holds')
  t.strictSame(filesWith(second, Object.values(buildSecrets)), [])

  const fleet = await createTestFleet({ nodes: 1 })
  t.teardown(() => fleet.close())
  await using client = await Ringhold.connect({ nodes: fleet.urls, timeoutMs: 30_000 })
  const pages = client.cache('shop-pages')
  const RINGHOLD_NODES = fleet.urls.join()
  const start = (output: string, RINGHOLD_UNSTORAGE_NAME = 'shop') =>
    serve(t, output, ['server/index.mjs'], { RINGHOLD_NODES, RINGHOLD_UNSTORAGE_NAME })

  await t.test('an upgrade from the previous SDK loses no session', async (t) => {
    const visitors = ['before', 'sdk', 'names']
    const servers = await Promise.all([start(previous), start(first), start(second)])
    for (const [at, server] of servers.entries()) await item(server, `sessions/${visitors[at]}`, 'stored')
    for (const server of servers) for (const name of visitors) t.equal(await item(server, `sessions/${name}`), 'stored')
  })

  await t.test('two environments of one build share nothing', async (t) => {
    for (const [output, text] of [
      [first, 'first build'],
      [second, 'second build'],
    ] as const) {
      const [staging, production] = await Promise.all([start(output, 'shop-staging'), start(output)])
      const page = await visit(t, staging, '/shop', text)
      const stagingPages = client.cache(output === first ? 'shop-staging-shop-pages' : 'shop-staging-pages')
      await until(async () => (await stagingPages.count()) > 0, "staging's page is stored")
      t.not(await visit(t, production, '/shop', text), page)
      await until(async () => (await pages.count()) > 0, "production's page is stored")
      for (const path of ['sessions/tester', 'carts/tester']) {
        t.equal(await item(staging, path, 'stored'), 'stored')
        t.equal(await item(production, path), 'nothing')
      }
      t.equal(await item(staging, 'sessions/before'), 'nothing')
      await pages.clear()
    }
  })

  await t.test('a server ends only if it has a fleet but no valid name', async (t) => {
    for (const RINGHOLD_UNSTORAGE_NAME of ['', 'Shop']) {
      const end = await endOfServer(t, second, ['server/index.mjs'], { RINGHOLD_NODES, RINGHOLD_UNSTORAGE_NAME })
      t.match(end, { code: 1, log: /RINGHOLD_UNSTORAGE_NAME (is not set|must be)/ })
      const alone = await serve(t, second, ['server/index.mjs'], {
        RINGHOLD_UNSTORAGE_NAME: RINGHOLD_UNSTORAGE_NAME && 'shop',
      })
      await visit(t, alone, '/shop', 'second build')
    }
  })

  const [one, two] = await Promise.all([start(first), start(first)])
  const cached = await visit(t, one, '/shop', 'first build')
  await until(async () => (await pages.count()) > 0, 'the page is stored')
  t.equal(await visit(t, two, '/shop', 'first build'), cached, 'two servers share a page')
  await visit(t, two, '/about', 'first build')
  for (const path of ['sessions/ada', 'carts/ada']) {
    await item(one, path, 'stored')
    t.equal(await item(two, path), 'stored', `two servers share ${path}`)
  }

  const keysOf = async (name: string) => {
    const keys: string[] = []
    for await (const key of pages.keys()) if (key.includes(`:${name}`)) keys.push(key)
    return keys
  }
  const withdrawn = await visit(t, one, '/products/9', 'first build')
  const kept = await visit(t, one, '/products/90', 'first build')
  for (const path of ['/products/9?utm=mail', '/products/9/_payload.json']) await (await fetch(one.url + path)).text()
  await until(async () => (await keysOf('products9')).length === 4, 'the products are stored')

  await one.stop()
  const deployed = await start(second)
  await visit(t, deployed, '/shop', 'second build')
  t.equal(await item(deployed, 'sessions/ada'), 'stored', 'a session survives a deploy')
  await visit(t, two, '/shop', 'first build')
  await visit(t, deployed, '/shop', 'second build')
  t.equal((await fetch(`${deployed.url}/purge?path=/products/9`)).status, 204)
  t.match(await keysOf('products9'), { length: 1, 0: /:products90\./ }, "the purge removes the other build's page")

  await two.stop()
  const rolledBack = await start(first)
  await visit(t, rolledBack, '/shop', 'first build')
  t.not(await visit(t, rolledBack, '/products/9', 'first build'), withdrawn, 'a purged page does not return')
  t.equal(await visit(t, rolledBack, '/products/90', 'first build'), kept, 'a rollback finds its other pages')
  t.equal(await item(rolledBack, 'sessions/ada'), 'stored', 'a session survives a rollback')
  for (const cache of [pages, client.cache('shop-sessions')])
    for await (const key of cache.keys()) t.ok((await cache.getEntry(key))?.ttlMs, `${key} expires`)

  t.equal(await item(rolledBack, 'sessions/bob', 'x'.repeat(2 ** 21)), 500, "the visitor does not get the cache's 413")

  for (const name of Object.keys(fleet.nodes)) await fleet.kill(name)
  await visit(t, rolledBack, '/shop', 'first build')
  await visit(t, await start(second), '/shop', 'second build')
  t.equal(await item(rolledBack, 'sessions/bob', 'lost'), 500, 'a session is not dropped silently')
  await until(() => rolledBack.log().includes('the unstorage driver failed'), 'the outage is logged')
})

const [nodes, name] = [{ RINGHOLD_NODES: node }, { RINGHOLD_UNSTORAGE_NAME: 'shop' }]

for (const env of [{}, nodes, name, { ...nodes, ...name }]) {
  test(`\`nuxt dev\` runs with the variables [${Object.keys(env)}]`, async (t) => {
    const server = await serve(t, project, [nuxt, 'dev', '--host', '127.0.0.1', '--port', 'PORT'], env)
    await visit(t, server, '/shop', 'second build')
    t.equal(await item(server, 'sessions/ada', 'stored'), 'stored')
    t.notMatch(server.log(), /RINGHOLD_|RingholdWarning/)
  })
}

test("with the manual's setting, a copy of the output finds an SDK that was installed from a git URL", async (t) => {
  // npm installs the repository as the package `ringhold`, and links the SDK to its folder there.
  const [link, repository] = [join(project, 'node_modules/@ringhold/sdk'), join(project, 'node_modules/ringhold')]
  mkdirSync(repository)
  writeFileSync(join(repository, 'package.json'), readFileSync(join(root, 'package.json')))
  renameSync(link, join(repository, 'sdk'))
  symlinkSync('../ringhold/sdk', link)
  rmSync(join(project, 'nuxt.config.js'))
  writePrintedFile(project, 'nuxt.config.ts')
  await build(t, project, [nuxt, 'build'], { RINGHOLD_UNSTORAGE_NAME: 'builder' })
  const output = deploy(t, join(project, '.output'))
  t.match(await endOfServer(t, output, ['server/index.mjs'], nodes), { code: 1, log: /UNSTORAGE_NAME is not set/ })
  const server = await serve(t, output, ['server/index.mjs'], { ...nodes, ...name })
  await item(server, 'sessions/ada', 'stored')
  await using client = await Ringhold.connect({ nodes: node, timeoutMs: 30_000 })
  t.equal(await client.cache('shop-sessions').get('ada'), 'stored')
})
