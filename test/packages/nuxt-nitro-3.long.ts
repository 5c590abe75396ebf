/** Runs the manual's recipes for Nuxt on a site that names `nitro` as a dependency, so that Nuxt builds it with Nitro 3. */
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { get } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { Ringhold } from '#sdk/index.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { root } from '../lockfiles/projects.ts'
import { FreshFolder } from './fresh-folder.ts'
import { copyRecipe, writePrintedFile } from './printed-files.ts'
import { build, deploy, type SiteServer, serve } from './site-processes.ts'

/** Requests a path. Nitro's keys include the host, so every server gets the same, as behind a load balancer. */
function request({ url }: SiteServer, path: string): Promise<string> {
  return new Promise((resolve, reject) => {
    get(url + path, { headers: { host: 'localhost' } }, (reply) => resolve(text(reply))).on('error', reject)
  })
}

test('the servers of a Nuxt site on Nitro 3 share their pages, and the recipe purges one', async (t) => {
  const { path: project, node } = await FreshFolder.with(t, 'nuxt-nitro-3')
  for (const path of ['app', 'server/routes'])
    cpSync(join(root, 'test/packages/nuxt', path), join(project, path), { recursive: true })
  const setting = /`(nitro: \{ cache: .*?)`/.exec(readFileSync(join(root, 'docs/adapters.md'), 'utf8'))?.[1]
  const config = `{ sourcemap: false, routeRules: { '/products/**': { swr: 3600 } }, ${setting} }`
  writeFileSync(join(project, 'nuxt.config.js'), `export default defineNuxtConfig(${config})`)
  writePrintedFile(project, 'server/plugins/ringhold.ts')
  copyRecipe('nuxt-purge.ts', project, 'server/utils/purge.ts')
  await build(t, project, ['node_modules/nuxt/bin/nuxt.mjs', 'build'])
  const output = deploy(t, join(project, '.output'))
  t.match(JSON.parse(readFileSync(join(output, 'nitro.json'), 'utf8')).versions.nitro, /^3\./)

  const start = () => serve(t, output, ['server/index.mjs'], { RINGHOLD_NODES: node, RINGHOLD_UNSTORAGE_NAME: 'shop' })
  const [one, two] = await Promise.all([start(), start()])
  await using client = await Ringhold.connect({ nodes: node, timeoutMs: 30_000 })
  const paths = ['/products/9', '/products/9?utm=mail', '/products/90']
  const pagesAt = (server: SiteServer) => Promise.all(paths.map((path) => request(server, path)))
  const pages = await pagesAt(one)
  await until(async () => (await client.cache('shop-pages').count()) >= new Set(pages).size, 'the pages are stored')
  t.strictSame(await pagesAt(two), pages, 'two servers share the pages')
  await request(two, '/purge?path=/products/9')
  t.strictSame(
    (await pagesAt(one)).map((page, at) => page === pages[at]),
    [false, false, true],
  )
})
