/**
 * Runs one script of requests, invalidations and deploys against a shop, first with the cache of Next.js and then with
 * Ringhold in two processes. Both must give the same results, except for the listed differences.
 */

import { createTestFleet, type TestFleet } from '#node/testing/test-fleet.js'
import { Ringhold } from '#sdk/index.js'
import { until } from '#support/until.ts'
import root, { type Test, test } from '#tap'
import { FreshFolder } from './fresh-folder.ts'
import { checksOf, type NextServer, polling } from './next-server.ts'
import { Shop } from './next-shop.ts'

/** docs/nextjs.md gives the reasons. */
const differences = {
  'data that only servers have fetched outlives a deploy': { own: 'guest g', ringhold: 'guest c' },
  'an invalidation during a build reaches its pages': { own: 'f', ringhold: 'g' },
}

/** The project `next` has the oldest supported version of Next.js, and `next-site` the newest. */
const runs = [
  ['next-site', 'classic', 'standalone', 'withRinghold'],
  ['next-site', 'classic', 'start', 'files'],
  ['next-site', 'components', 'start', 'withRinghold'],
  // With webpack, neither version can build the classic shop's edge route, even with its own cache.
  ['next-site', 'components', 'webpack', 'withRinghold'],
  ['next-site', 'components', 'dev', 'withRinghold'],
  ['next', 'classic', 'start', 'withRinghold'],
  ['next', 'components', 'webpack', 'withRinghold'],
  ['next', 'components', 'standalone', 'withRinghold'],
] as const

const outageMs = 10_000
const timeout = 1_800_000
root.setTimeout(2 * timeout)

for (const [project, model, mode, ringhold] of runs) {
  test(`the shop responds alike with both caches: ${project}, ${model}, ${mode}, ${ringhold}`, {
    timeout,
  }, async (t) => {
    const { path } = await FreshFolder.with(t, project)
    const fleet = await createTestFleet()
    t.teardown(() => fleet.close())
    for (const cache of ['own', ringhold] as const) {
      await t.test(cache, { timeout }, async (t) => {
        const shop = await Shop.create(t, { project: path, cache, nodes: fleet.urls, model, mode })
        await shop.deploy()
        if (mode === 'dev') return develop(t, shop)
        await browse(t, shop)
        await publish(t, shop)
        await publishPosts(t, shop)
        if (mode === 'webpack') return
        await redeploy(t, shop)
        if (cache !== 'own') await disrupt(t, shop, fleet)
      })
    }
  })
}

function stepsOf(t: Test, shop: Shop) {
  return {
    ...checksOf(t, () => shop.servers),
    /** Sends a request to the first process only. */
    request: (path: string, init?: RequestInit) => (shop.servers[0] as NextServer).request(path, init),
  }
}

async function develop(t: Test, shop: Shop): Promise<void> {
  const { shows, request, becomes } = stepsOf(t, shop)
  await shows('/bestseller', 'a a a')
  await request('/invalidate?tag=unused')
  await shows('/product/lamp', 'a a a')
  shop.text = 'b'
  await request('/invalidate?tag=shipping')
  await becomes('/product/lamp', 'a b a')
}

async function browse(t: Test, shop: Shop): Promise<void> {
  const { shows, request, becomes, isCached } = stepsOf(t, shop)
  await shows('/product/chair', 'a a a')
  await shows('/post/ticker', 'a')
  await shows('/post/later', 'a')
  await shows('/account', 'guest a')
  for (const path of ['/product/chair', '/post/later', '/_next/image?url=%2Fpicture.png&w=64&q=75'])
    await isCached(path)
  shop.text = 'b'
  await shows('/', 'public a')
  for (const path of ['/product/lamp', '/bestseller', '/product/chair']) await shows(path, 'a a a')
  for (const path of ['/post/opening', '/post/later']) await shows(path, 'a')
  for (const path of ['/product/gone', '/unknown']) await shows(path, '404')
  await shows('/account', 'ada a', { headers: { cookie: 'user=ada' } })
  await becomes('/post/ticker', 'b')
  // Standalone output lacks the data of its build. With Cache Components, the prices are part of the prerendered shell.
  await shows('/prices', shop.isStandalone && shop.setup.model === 'classic' ? 'b' : 'a')
  const [cookie = ''] = (await request('/draft', { method: 'POST' })).headers.get('set-cookie')?.split(';') ?? []
  await shows('/', 'draft b', { headers: { cookie } })
  await shows('/', 'public a')
  if (shop.setup.model !== 'classic') {
    // The second request waits until the first has stored its result.
    for (let count = 0; count < 2; count++) await request('/stock')
    for (let count = 0; count < 8; count += shop.servers.length) await shows('/stock', 'b')
    t.equal(shop.requested.filter((path) => path === '/stock').length, 1, "'use cache' runs once for ten requests")
    return
  }
  await shows('/about', 'a')
  await shows('/edge', 'b')
  await shows('/product/edge', 'a a b')
  await isCached('/product/edge')
  shop.text = 'x'
  t.equal((await request('/edge', { method: 'POST' })).shown, 'done')
  // Only the handler files name `cacheHandlers` for the classic shop, and edge code cannot reach those.
  if (shop.setup.cache === 'files')
    await until(() => shop.servers.some(({ log }) => /Error.*edge runtime/.test(log())), 'the error is logged', polling)
  else await becomes('/product/edge', 'a a x')
}

async function publish(t: Test, shop: Shop): Promise<void> {
  const { shows, request, becomes, isCached } = stepsOf(t, shop)
  shop.text = 'c'
  const body = new FormData()
  body.set(/\$ACTION_ID_\w+/.exec((await request('/')).html)?.[0] ?? '', '')
  await request('/', { method: 'POST', body })
  await becomes('/', 'public c')
  await request('/invalidate?tag=news')
  await becomes('/account', 'guest c')
  await request('/api/revalidate?path=/post/opening')
  await becomes('/post/opening', 'c')
  await request('/invalidate?tag=shelf')
  await becomes('/product/shelf', 'a a c')
  await isCached('/product/shelf')
  t.ok((await request('/product/shelf')).html.length > 1_000_000, 'the cached page has 1 MB of HTML')
  await shows('/product/lamp', 'a a a')
  shop.text = 'd'
  await request('/invalidate?tag=lamp&profile=max')
  await becomes('/product/lamp', 'a a d')
  t.match((await request('/product/lamp', { headers: { rsc: '1' } })).html, /"a a d"/, 'a navigation gets it too')
  shop.text = 'e'
  await request('/invalidate?path=/product/lamp')
  await becomes('/product/lamp', 'e e e')
}

async function publishPosts(t: Test, shop: Shop): Promise<void> {
  const { shows, request, becomes } = stepsOf(t, shop)
  await shows('/sitemap.xml', 'a')
  for (const [text, profile] of Object.entries({ p: '&profile=max', q: '&profile=max', r: '' })) {
    shop.text = text
    await request(`/invalidate?tag=posts${profile}`)
    for (const path of ['/feed', '/sitemap.xml']) await becomes(path, text)
  }

  await shows('/post/draft', '404')
  for (const text of ['published', 'corrected', 'withdrawn', 'restored']) {
    const before = (await request('/post/draft')).shown
    const expected = text === 'withdrawn' ? '404' : text
    const seen = new Set([before, expected])
    let isPublishing = true
    const visitors = [...shop.servers, ...shop.servers].map(async ({ request }) => {
      while (isPublishing) seen.add((await request('/post/draft')).shown)
    })
    shop.text = text
    await request('/api/revalidate?path=/post/draft')
    isPublishing = false
    await Promise.all(visitors)
    t.strictSame([...seen], [before, expected], `visitors see only the old and the ${text} post`)
    await shows('/post/draft', expected)
  }
}

async function redeploy(t: Test, shop: Shop): Promise<void> {
  const { shows, request, becomes, isCached } = stepsOf(t, shop)
  const { model } = shop.setup
  const cache = shop.setup.cache === 'own' ? 'own' : 'ringhold'
  shop.text = 'f'
  // The build has read the offer when it requests the conditions, but has not yet written the page.
  shop.onContent = async (path) => void (path === '/conditions' && (await request('/invalidate?tag=offer')))
  await shop.deploy()
  shop.onContent = () => undefined
  await request('/invalidate?tag=desk')
  // The fleet still has the menu and the shipping costs from before the build.
  await shows('/product/stool', 'f f f')
  await isCached('/product/stool')
  shop.text = 'g'
  await shows('/', 'public f')
  await shows('/product/lamp', 'f f f')
  await shows('/post/opening', 'f')
  if (model === 'classic') await shows('/about', 'f')
  await shows('/account', differences['data that only servers have fetched outlives a deploy'][cache])
  await shows('/offer', differences['an invalidation during a build reaches its pages'][cache])
  await becomes('/product/desk', 'f f g')
}

async function disrupt(t: Test, shop: Shop, fleet: TestFleet): Promise<void> {
  const { request, becomes, isCached } = stepsOf(t, shop)
  const paths = ['/', '/product/lamp', '/product/chair', '/account', '/post/opening', '/post/later']
  async function visit(during: string) {
    const replies = await Promise.all(shop.servers.flatMap((server) => paths.map((path) => server.request(path))))
    const failed = replies.find(({ shown }) => !/^[a-z]/.test(shown))
    if (failed) throw new Error(`a page answered "${failed.shown}" during ${during}`)
  }
  await Promise.all([fleet.kill('node-1'), visit('the crash')])
  shop.text = 'h'
  await Promise.all([request('/invalidate?tag=headline'), visit('the failover')])
  await becomes('/', 'public h')
  await isCached('/')

  for (const name in fleet.nodes) await fleet.freeze(name)
  const frozenAt = Date.now()
  shop.text = 'i'
  for (const query of ['tag=headline', 'tag=news', 'path=/offer', 'path=/product/lamp'])
    await request(`/invalidate?${query}`)
  const invalidated = Object.entries({ '/offer': 'i', '/': 'public i', '/account': 'guest i' })
  // With Cache Components, Next.js first answers from the shell of /product/[id], which holds data from the build.
  if (shop.setup.model === 'classic') invalidated.push(['/product/lamp', 'i i i'])
  const caller = checksOf(t, () => shop.servers.slice(0, 1))
  do await Promise.all([visit('the outage'), ...invalidated.map((page) => caller.shows(...page))])
  while (Date.now() < frozenAt + outageMs)
  for (const name in fleet.nodes) fleet.thaw(name)
  await caller.shows('/', 'public i')

  // The recovery ends when the fleet has the retried invalidations, and both processes get other pages from it again.
  await untilRecorded(t, shop, { tags: ['headline', 'news', '_N_T_/offer', '_N_T_/product/lamp'], since: frozenAt })
  for (const path of ['/post/later', '/product/chair']) await isCached(path)
  // The other process goes first, because the caller would replace the old entries for it.
  const { shows } = checksOf(t, () => shop.servers.toReversed())
  for (const page of invalidated) await shows(...page)
  for (const path of ['/', '/product/lamp']) await isCached(path)
  await shows('/', 'public i')
  await shows('/product/lamp', 'i i i')
}

/** Waits until each handler's cache has recorded an invalidation of the tags. It requests no page. */
async function untilRecorded(t: Test, { setup }: Shop, { tags, since }: { tags: string[]; since: number }) {
  const client = new Ringhold({ nodes: setup.nodes, failOpen: true })
  t.teardown(() => client.close())
  const hasComponents = setup.model !== 'classic' || setup.cache === 'files'
  for (const name of hasComponents ? ['shop-pages', 'shop-components'] : ['shop-pages']) {
    for (const tag of tags) {
      const recordedAt = async () => (await client.cache(name).get<{ stale: number }>(`tag:${tag}`))?.stale ?? 0
      await until(async () => (await recordedAt()) >= since, `${name} has the invalidation of ${tag}`, polling)
    }
  }
}
