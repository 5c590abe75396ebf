/** Tests the manual's web site in Chromium, below a base path. */
import { appendFileSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { type Test, test } from '#tap'
import { startBrowser, withPage } from '../browser/browser.ts'
import { buildSite, copyCheckout, serveSite } from './built-site.ts'

const screens = { laptop: { width: 1366, height: 768 }, phone: { width: 375, height: 667 } }
const repository = 'https://git.invalid/team/ringhold'

/** Each search must show its page among the first three results. */
const searches = {
  'cache stampede': 'loading',
  'next.js': 'nextjs',
  'kubernetes helm': 'kubernetes',
  'enable tls': 'access',
  'rolling restart': 'operations',
  'prometheus metrics': 'monitoring',
  'how do I restore a backup': 'backup',
  'distributed lock': 'using-the-sdk',
  django: 'redis-libraries',
  'connection refused': 'troubleshooting',
  'ringhold up': 'cli',
  'hash ring': 'how-it-works',
  Ringhold: 'api/sdk/classes/Ringhold',
  LockOptions: 'api/sdk/interfaces/LockOptions',
}

/** VitePress would refuse or change each of these paragraphs. */
const literals = [
  'Helm fills in {{ .Values.name }}, and {{ stays open.',
  'A Promise<T> has a\n<value> or a\n<Result> in it.',
  'A key with a hash tag: {user}',
  '<<< input',
]
const awkwardPage = [
  '# Awkward',
  '## 1. `get<T>()` & node_id',
  '## Twice',
  '## Twice',
  ...literals,
  '`{{ code }}` and <b>an open tag',
  '[Heading](#1-gett--node_id), [second](awkward.md#twice-1), [script](../.ci/run#L3), [licence](/LICENSE)',
  '[Folder](../sdk/src), [folder with a README](../examples/), <a href="README.md">index</a>',
  '<img src="pictures/ring.png" width="200"> ![A badge](http://localhost:1/badge.svg)',
].join('\n\n')

async function open(page: Page, url: string): Promise<void> {
  await page.goto(url)
  await page.waitForFunction(`'__vue_app__' in document.querySelector('#app')`)
}

function filesIn(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
}

test('the site', async (t) => {
  const checkout = copyCheckout(t)
  const output = join(checkout, 'site/dist/html')
  writeFileSync(join(checkout, 'docs/awkward.md'), awkwardPage)
  appendFileSync(join(checkout, 'docs/README.md'), '\n## Added\n\n- [Awkward page](awkward.md)\n')
  await buildSite(checkout, { RELEASE_REPOSITORY: repository })
  const site = await serveSite(t, output)
  const browser = await startBrowser(t)

  async function visit(t: Test, viewport: typeof screens.phone, use: (page: Page) => Promise<void>): Promise<void> {
    const foreign: string[] = []
    await withPage(t, browser, {
      viewport,
      reducedMotion: 'reduce',
      // The site's own server is the proxy for other hosts, so that no request leaves this machine.
      proxy: { server: new URL(site).origin, bypass: '127.0.0.1' },
      use: (page) =>
        use(page.on('request', (request) => request.url().startsWith(site) || foreign.push(request.url()))),
    })
    t.strictSame(foreign, [], 'every request goes to the site')
  }

  await t.test('every page fits both screens, and has no dead link, anchor or picture', (t) =>
    visit(t, screens.laptop, async (page) => {
      const targets = new Set(filesIn(output).map((file) => site + file))
      const links = new Map<string, string>()
      const viewports = Object.values(screens)
      for (const file of filesIn(output).filter((name) => name.endsWith('.html'))) {
        await open(page, site + file)
        for (const viewport of viewports.reverse()) {
          await page.setViewportSize(viewport)
          t.equal(await page.evaluate('document.documentElement.scrollWidth'), viewport.width, file)
        }
        const { ids, addresses } = await page.evaluate<{ ids: string[]; addresses: string[] }>(`({
          ids: [...document.querySelectorAll('[id]')].map(({ id }) => id),
          addresses: [...[...document.links].map(({ href }) => href), ...[...document.images].map(({ src }) => src)],
        })`)
        for (const id of ids) targets.add(`${site}${file}#${id}`)
        for (const address of addresses.filter((each) => each.startsWith(`${new URL(site).origin}/`)))
          links.set(decodeURI(address).replace(/\/(?=#|$)/, '/index.html'), file)
      }
      t.ok(links.size > 500, `${links.size} different links`)
      t.strictSame(
        [...links].filter(([link]) => !targets.has(link)),
        [],
      )
    }),
  )

  for (const [name, viewport] of Object.entries(screens)) {
    await t.test(`on a ${name}, the sidebar leads to every page of the manual`, (t) =>
      visit(t, viewport, async (page) => {
        await open(page, site)
        if (name === 'phone') await page.getByRole('button', { name: 'Menu' }).click()
        const sidebar = page.locator('.VPSidebar')
        const links = await sidebar.locator('a').evaluateAll((all): string[] => all.map(({ href }) => href))
        const manual = filesIn(join(checkout, 'docs')).filter((file) => file.endsWith('.md') && file !== 'README.md')
        t.strictSame(
          manual.filter((file) => !links.includes(site + file.replace(/md$/, 'html'))),
          [],
        )
        await sidebar.getByText('Added').click()
        await sidebar.getByText('Awkward page').click()
        await page.locator('h1#awkward').waitFor()
      }),
    )

    await t.test(`on a ${name}, searches find their page`, (t) =>
      visit(t, viewport, async (page) => {
        await open(page, site)
        for (const [query, expected] of Object.entries(searches)) {
          // The box would restore the previous query, and could show its results first.
          await page.evaluate('sessionStorage.clear()')
          await page.getByRole('button', { name: 'Search', exact: true }).click()
          await page.locator('#localsearch-input').fill(query)
          const results = page.locator('.VPLocalSearchBox a.result')
          await results.first().waitFor()
          const links = await results.evaluateAll((all): string[] => all.map(({ href }) => href))
          const first = links.slice(0, 3).map((link) => link.slice(site.length))
          const rank = first.findIndex((link) => link.startsWith(`${expected}.html`))
          t.not(rank, -1, `"${query}" finds ${first.join(', ')}`)
          await results.nth(rank).locator('.titles').click()
          await page.waitForURL(links.at(rank) ?? '')
        }
      }),
    )
  }

  await t.test('Markdown means what it means on GitHub', (t) =>
    visit(t, screens.laptop, async (page) => {
      await open(page, `${site}awkward.html`)
      const text = await page.locator('main').innerText()
      for (const literal of [...literals, '{{ code }}', 'A badge']) t.match(text, literal.replaceAll('\n', ' '))
      const folder = await page.getByRole('link', { name: 'Folder', exact: true }).getAttribute('href')
      t.match(folder, new RegExp(`^${repository}/blob/v[^/]+/sdk/src$`))
      await page.getByRole('link', { name: 'licence' }).click()
      await page.getByText('Permission is hereby granted').waitFor()
    }),
  )

  await t.test('the API reference has the public entry points, and the comments of methods', async (t) => {
    const read = (file: string) => readFileSync(join(output, 'api', file), 'utf8')
    for (const entry of ['sdk', 'sdk/next', 'sdk/opentelemetry', 'sdk/ring', 'sdk/socket.io'])
      t.match(read('index.html'), `>@ringhold/${entry}<`)
    t.notMatch(read('index.html'), /sdk\/internal/)
    t.match(read('sdk/interfaces/Cache.html'), /id="withlock".*href="[^"]*\/using-the-sdk\.html#/s)
  })

  await t.test('the build refuses a malformed base and a link to a missing file', async (t) => {
    await t.rejects(buildSite(checkout, { SITE_BASE: 'ringhold' }), /SITE_BASE is "ringhold"/)
    appendFileSync(join(checkout, 'docs/awkward.md'), '\n\n[Gone](gone.md)\n')
    await t.rejects(buildSite(checkout), /docs\/awkward\.md links to gone\.md/)
  })
})
