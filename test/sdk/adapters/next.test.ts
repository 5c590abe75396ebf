import { EventEmitter, once } from 'node:events'
import { text } from 'node:stream/consumers'
import { t as root, type Test, test } from 'tap'
import { createTestFleet } from '#node/testing/test-fleet.js'
import { cacheComponentsHandler, cacheHandler } from '#sdk/adapters/next.js'
import { Ringhold } from '#sdk/index.js'

const fleet = await createTestFleet({ nodes: 1 })
const client = await Ringhold.connect({ nodes: fleet.urls, timeoutMs: 1_000 })
root.teardown(() => client.close())

/** Returns both Next.js handlers, backed by caches that only this test uses. */
function handlersOf(t: Test) {
  const Pages = cacheHandler(client.cache(`pages-${t.name.length}`))
  return { pages: new Pages(), components: cacheComponentsHandler(client.cache(`components-${t.name.length}`)) }
}

const page = (body: string, tags: string) => ({
  kind: 'APP_PAGE',
  ...{ html: body, rscData: Buffer.from(body), segmentData: new Map([['/', Buffer.from(body)]]) },
  headers: { 'x-next-cache-tags': tags },
})
const cacheControl = { revalidate: 60, expire: 3600 }
const result = (body: string, tags: string[]) =>
  Promise.resolve({
    value: new Blob([body]).stream(),
    ...{ tags, timestamp: Date.now() - 1, stale: 30, revalidate: 60, expire: 3600 },
  })

test('pages are returned unchanged until one of their tags is invalidated', async (t) => {
  const { pages } = handlersOf(t)
  await pages.set('/lamps', page('lämps', 'lamps,_N_T_/lamps'), { cacheControl })
  await pages.set('/missing', null, { cacheControl })
  t.match(await pages.get('/lamps'), { value: page('lämps', 'lamps,_N_T_/lamps'), cacheControl })
  t.match(await pages.get('/missing'), { value: null })
  t.equal(await pages.get('/never'), null)
  await pages.revalidateTag('chairs')
  t.ok(await pages.get('/lamps'))
  await pages.revalidateTag(['chairs', 'lamps'])
  t.equal(await pages.get('/lamps'), null)
})

test('a stale entry is still served, but marked for revalidation', async (t) => {
  const { pages, components } = handlersOf(t)
  const data = { kind: 'FETCH', data: { body: 'x' }, revalidate: 60 }
  await pages.set('/lamps', page('lamps', 'lamps'), { cacheControl })
  await pages.set('data', data, { tags: ['lamps'] })
  await components.set('price', result('5', ['lamps']))
  for (const handler of [pages.revalidateTag, components.updateTags]) await handler(['lamps'], { expire: 60 })
  t.match(await pages.get('/lamps'), { cacheControl: { revalidate: 1, expire: 3600 } })
  t.match(await pages.get('data', { tags: ['lamps'] }), { value: data, lastModified: Number.MIN_SAFE_INTEGER })
  t.match(await components.get('price'), { revalidate: -1, expire: 3600 })
})

test('invalidating a path affects the entries under it', async (t) => {
  const { pages, components } = handlersOf(t)
  const path = '_N_T_/lamps'
  await pages.set('data', { kind: 'FETCH' }, { tags: ['prices'] })
  t.ok(await pages.get('data', { tags: ['prices'], softTags: [path] }))
  t.equal(await components.getExpiration([path]), 0)
  const before = Date.now()
  await pages.revalidateTag(path)
  await components.updateTags([path])
  t.equal(await pages.get('data', { tags: ['prices'], softTags: [path] }), null)
  t.ok((await components.getExpiration([path, 'other'])) >= before)
})

test('an invalidation takes effect immediately, even if it is not awaited and the delete is slow', async (t) => {
  const cache = client.cache('slow-to-delete')
  const deleted = new EventEmitter()
  t.capture(cache, 'invalidateTag', async () => void (await once(deleted, 'done')))
  const [pages, components] = [new (cacheHandler(cache))(), cacheComponentsHandler(cache)]
  await pages.set('/lamps', page('lamps', 'lamps'), { cacheControl })
  await components.set('price', result('5', ['prices']))
  const invalidations = [pages.revalidateTag('lamps'), components.updateTags(['prices'])]
  t.strictSame(await Promise.all([pages.get('/lamps'), components.get('price')]), [null, undefined])
  deleted.emit('done')
  await Promise.all(invalidations)
})

test("an invalidated entry does not reappear when its tag's marker is evicted", async (t) => {
  const cache = client.cache('evicted-mark')
  const components = cacheComponentsHandler(cache)
  await components.set('price', result('5', ['prices']))
  await components.updateTags(['prices'])
  t.ok(await cache.delete('tag:prices'))
  t.equal(await components.get('price'), undefined)
})

test('a read waits for a pending write, and a failed write is a miss', async (t) => {
  const { components } = handlersOf(t)
  const written = components.set('price', result('5', ['lamps']))
  const entry = await components.get('price')
  t.equal(entry && (await text(entry.value)), '5')
  await written
  const warned = new Promise((resolve) => process.once('warning', resolve))
  await components.set('broken', Promise.reject(new Error('the page was left')))
  t.match(await warned, { message: 'the page was left' })
  t.equal(await components.get('broken'), undefined)
})

test('while the fleet is unreachable, every read misses and no call fails', async (t) => {
  const { pages, components } = handlersOf(t)
  await fleet.close()
  await pages.set('/lamps', page('lamps', 'lamps'), { cacheControl })
  t.equal(await pages.get('/lamps'), null)
  await pages.revalidateTag('lamps')
  await components.set('price', result('5', ['lamps']))
  t.equal(await components.get('price'), undefined)
  t.equal(await components.getExpiration(['lamps']), 0)
  await components.updateTags(['lamps'])
})
