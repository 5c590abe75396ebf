/** Tests publish and subscribe in a real browser: an EventSource behind a proxy, and the console's figures. */
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { pipeline } from 'node:stream'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { startFleet } from '../cli/ringhold.ts'
import { startBrowser, withPage } from './browser.ts'
import { checkView, consoleOf } from './console-page.ts'

/** Starts a web server that has an empty page, and proxies the channels to the node that `target` returns. */
async function startProxy(t: Test, target: () => string): Promise<string> {
  const server = createServer((incoming, outgoing) => {
    const { method, url = '', headers } = incoming
    if (!url.startsWith('/v1/channels')) return void outgoing.writeHead(200, { 'content-type': 'text/html' }).end()
    const forwarded = request(target() + url, { method, headers, agent: false }, (reply) => {
      pipeline(reply, outgoing.writeHead(reply.statusCode as number, reply.headers), () => {})
    })
    pipeline(incoming, forwarded, () => {})
  })
  t.teardown(() => server.close().closeAllConnections())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

const subscribe = `
  globalThis.seen = []
  const source = new EventSource('/v1/channels/news')
  for (const type of ['subscribed', 'message', 'gap'])
    source.addEventListener(type, ({ data }) => seen.push(type === 'message' ? JSON.parse(data) : type))`

test('a page subscribes through a proxy of its origin, and the console shows it', async (t) => {
  const [fleet, browser] = await Promise.all([startFleet(t, ['--nodes', '2']), startBrowser(t)])
  await fleet.json(['wait', '2'])
  let node = 'node-1'
  const origin = await startProxy(t, () => fleet.node(node).url)
  await withPage(t, browser, {
    use: async (page) => {
      const seen = (count: number) =>
        until(async () => {
          const events = (await page.evaluate('seen')) as unknown[]
          return events.length >= count ? events : undefined
        }, `${count} events have arrived`)
      const publish = (body: string) =>
        page.evaluate(`fetch('/v1/channels/news', { method: 'POST', body: ${body} }).then((reply) => reply.json())`)
      await page.goto(origin)
      await page.evaluate(subscribe)
      await seen(1)
      const strings = ['', 'ä\r\n\revent: gap\ndata: {}\n\n']
      for (const text of strings) t.strictSame(await publish(JSON.stringify(text)), { receivers: 1 })
      await publish('Uint8Array.of(0, 255)')
      t.hasStrict(await seen(4), ['subscribed', ...strings.map((text) => ({ text })), { base64: 'AP8=' }])

      node = 'node-2'
      await fleet.json(['stop', 'node-1'])
      await seen(6)
      await publish('"again"')
      t.hasStrict((await seen(7)).slice(4), ['subscribed', 'gap', { text: 'again' }], 'a reconnect reports a gap')

      const direct = `new Promise((resolve) => {
        const source = new EventSource('${fleet.node(node).url}/v1/channels/news')
        source.onopen = source.onerror = ({ type }) => resolve(type)
      })`
      const foreign = await page.context().newPage()
      await foreign.goto(origin)
      t.equal(await foreign.evaluate(direct), 'error', 'a page of another origin cannot subscribe')

      await withPage(t, browser, {
        viewport: { width: 320, height: 800 },
        use: async (page) => {
          await page.goto(consoleOf(fleet))
          const row = page.locator('.part', { hasText: 'Publish and subscribe' }).locator('tbody tr', { hasText: node })
          // The first snapshot can precede the subscription, because the console polls rarely while no page is open.
          await row.filter({ has: page.locator('td:first-of-type', { hasText: '1' }) }).waitFor()
          t.strictSame((await row.locator('td').allTextContents()).slice(0, 3), ['1', '0', '1'])
          await checkView(t, page, 'overview')
        },
      })
    },
  })
})
