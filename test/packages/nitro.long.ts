/** Runs the manual's recipe for Nitro 3 with two real builds. */
import { get } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { Ringhold } from '#sdk/index.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { FreshFolder } from './fresh-folder.ts'
import { copyRecipe } from './printed-files.ts'
import { build, deploy, endOfServer, type SiteServer, serve } from './site-processes.ts'

/** Requests the cached page. Nitro's keys include the host, so every server gets the same, as behind a load balancer. */
function pageAt({ url }: SiteServer): Promise<string> {
  return new Promise((resolve, reject) => {
    get(`${url}/shop`, { headers: { host: 'localhost' } }, (reply) => resolve(text(reply))).on('error', reject)
  })
}

test('the servers of one build share a page, and another build or environment renders its own', async (t) => {
  const { path: project, node } = await FreshFolder.with(t, 'nitro')
  copyRecipe('nitro-3-config.ts', project, 'nitro.config.ts')
  copyRecipe('nitro-3-plugin.ts', project, 'server/plugins/cache.ts')
  async function release(): Promise<string> {
    await build(t, project, ['node_modules/.bin/nitro', 'build'])
    return deploy(t, join(project, '.output'))
  }
  const [first, second] = [await release(), await release()]
  const start = (output: string, RINGHOLD_UNSTORAGE_NAME = 'shop') =>
    serve(t, output, ['server/index.mjs'], { RINGHOLD_NODES: node, RINGHOLD_UNSTORAGE_NAME })
  const [one, two, next] = await Promise.all([start(first), start(first), start(second)])
  await using client = await Ringhold.connect({ nodes: node, timeoutMs: 30_000 })
  const page = await pageAt(one)
  await until(async () => (await client.cache('shop-pages').count()) > 0, 'the page is stored')
  t.equal(await pageAt(two), page)
  t.not(await pageAt(await start(first, 'shop-staging')), page)
  const own = await pageAt(next)
  t.match(own, /^[\da-f-]{36}$/)
  t.not(own, page)
  const end = await endOfServer(t, first, ['server/index.mjs'], { RINGHOLD_NODES: node })
  t.match(end, { code: 1, log: /RINGHOLD_UNSTORAGE_NAME is not set/ })
})
