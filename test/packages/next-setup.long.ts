/** Tests the setups of `withRinghold` that have no counterpart with the cache of Next.js. */
import { cp, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createTestFleet } from '#node/testing/test-fleet.js'
import { until } from '#support/until.js'
import root, { test } from '#tap'
import { root as repository } from '../lockfiles/projects.ts'
import { FreshFolder } from './fresh-folder.ts'
import { checksOf, nextIn, polling, spawnNext, startServer } from './next-server.ts'
import { Shop } from './next-shop.ts'

const timeout = 1_800_000
root.setTimeout(2 * timeout)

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
  t.match(alone.log().match(/^.*ringhold.*$/gim), { length: 1, 0: /RINGHOLD_NODES is not set/ })
})

test('on Next.js 15.5, two servers share pages, data and invalidations', { timeout }, async (t) => {
  const { path: cwd, node } = await FreshFolder.with(t, 'next-15')
  await cp(join(repository, 'examples/next/app/layout.js'), join(cwd, 'app/layout.js'))
  await cp(join(repository, 'test/packages/next/app/invalidate'), join(cwd, 'app/invalidate'), { recursive: true })
  const SOURCE = join(cwd, 'source.txt')
  await writeFile(SOURCE, 'a')
  const build = spawnNext(t, { name: 'the build', cwd, args: [nextIn(cwd), 'build'], env: { SOURCE } })
  t.equal((await build.closed)[0], 0)
  const args = [nextIn(cwd), 'start', '--hostname', '127.0.0.1', '--port', '0']
  const start = (name: string) => startServer(t, { name, cwd, args, env: { SOURCE, RINGHOLD_NODES: node } })
  const [first, second] = await Promise.all([start('process 1'), start('process 2')])
  const { shows, becomes } = checksOf(t, () => [first, second])
  await writeFile(SOURCE, 'b')
  await shows('/page/built', 'a')
  await first.request('/invalidate?tag=text')
  await becomes('/page/built', 'b')
  await writeFile(SOURCE, 'c')
  await until(async () => (await first.request('/page/later')).cache === 'HIT', 'the page is stored', polling)
  const { shown, cache } = await second.request('/page/later')
  t.strictSame([shown, cache === 'MISS'], ['b', false])
})
