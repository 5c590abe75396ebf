import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Ringhold } from '#sdk/index.js'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { fakeFleet } from '../fake-fleet.ts'

test("only a node's own 403 is blamed on the access token", async (t) => {
  const [node = ''] = (await fakeFleet(t, 1)).urls
  const topology = await (await fetch(`${node}/v1/topology`)).text()
  for (const [type, body, message] of [
    ['text/plain', '', /a proxy in front of .* service mesh/],
    ['application/problem+json', '{"title":"Denied"}', /a proxy in front of .* service mesh/],
    ['application/problem+json', '{"code":"RINGHOLD_FORBIDDEN"}', /Use an access token/],
  ] as const) {
    const proxy = createServer(({ headers }, response) => {
      if (headers.upgrade) response.writeHead(403, { 'content-type': type }).end(body)
      else response.writeHead(200, { 'content-type': 'application/json' }).end(topology)
    })
    t.teardown(() => proxy.close())
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    const nodes = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
    await using client = await Ringhold.connect({
      nodes,
      routing: 'forwarded',
      timeoutMs: patienceMs,
      connectTimeoutMs: patienceMs,
    })
    await t.rejects(
      client.subscribe('news', () => {}),
      { code: 'RINGHOLD_FORBIDDEN', message },
      body,
    )
  }
})
