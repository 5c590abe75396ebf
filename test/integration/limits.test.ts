/** Tests how a running fleet handles requests that exceed its limits. */

import { conditionOf } from '#node/http/keys/preconditions.js'
import type { CacheNode } from '#node/node.js'
import { conditionVersionsMax } from '#sdk/protocol/index.js'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { Ringhold } from './client.ts'
import { settle, startFleet } from './in-process-fleet.ts'

const etags = (count: number, first = 1): string => Array.from({ length: count }, (_, at) => `"${first + at}"`).join()

test('a fleet at its limits', async (t) => {
  const nodes = await startFleet(t, 2)
  await settle(nodes)
  const [node] = nodes as [CacheNode]
  const client = await Ringhold.connect({ nodes: [node.clientUrl], timeoutMs: patienceMs })
  t.teardown(() => client.destroy())
  const post = (path: string, body: string) =>
    fetch(`${node.clientUrl}/v1/caches/default/${path}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body,
    })

  await t.test('a condition with too many versions for one frame is evaluated all the same', async (t) => {
    const keys = Array.from({ length: 100 }, (_, at) => `key-${at}`)
    const [first, second] = keys.filter((key) => node.ring.coordinator(node.ring.token(key)) === 'n2')
    const commands = [
      { type: 'set', key: first, value: 1, ifNoneMatch: etags(conditionVersionsMax + 1) },
      { type: 'set', key: second, value: 1, ifNoneMatch: etags(conditionVersionsMax) },
    ]
    const reply = await post('batch', JSON.stringify({ commands }))
    t.match(await reply.json(), { outcomes: [{ status: 201 }, { status: 201 }] })
    t.equal(await client.get(first as string), 1)
  })

  await t.test('one invalidateTag call takes more tags than fit into a request', async (t) => {
    const pages = client.cache('pages')
    const tags = Array.from({ length: 5_000 }, (_, at) => `product:${at}`)
    const tagged = tags.filter((_, at) => at % 100 === 99)
    await pages.setMany([...tagged, 'kept'].map((tag) => [tag, 1, { tags: [tag] }]))
    await pages.invalidateTag(tags)
    t.equal(await pages.count(), 1)
    t.equal(await pages.get('kept'), 1)
  })

  await t.test('the JSON body of an increment is limited', async (t) => {
    t.equal((await post('keys/number/increment', '{}'.padEnd(4_096))).status, 201)
    const reply = await post('keys/number/increment', '{}'.padEnd(4_097))
    t.match([reply.status, await reply.json()], [413, { code: 'RINGHOLD_VALUE_TOO_LARGE' }])
    t.equal(await client.get('number'), 1)
  })

  await t.test('metrics have series for the largest caches only', async (t) => {
    const key = Array.from({ length: 100 }, (_, at) => `key-${at}`).find(
      (name) => node.ring.coordinator(node.ring.token(name)) === 'n1',
    ) as string
    await Promise.all(Array.from({ length: 110 }, (_, at) => client.cache(`c${at}`).set(key, 'x'.repeat(100 * at))))
    const metrics = await (await fetch(`${node.clientUrl}/metrics`)).text()
    t.equal(metrics.match(/^ringhold_cache_bytes\{/gm)?.length, 100)
    t.match(metrics, 'ringhold_cache_bytes{cache="c109"}')
  })
})

test('the longest conditions that fit into a batch are combined in linear time', async (t) => {
  const headers = { 'if-match': etags(150_000), 'if-none-match': etags(150_000, 2) }
  const before = process.cpuUsage()
  const condition = conditionOf(headers)
  const cpuMs = process.cpuUsage(before).user / 1_000
  t.strictSame(condition, { type: 'version', versions: [1] })
  t.ok(cpuMs < 2_000, `${cpuMs} ms`)
})
