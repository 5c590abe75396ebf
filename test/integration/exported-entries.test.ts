/** Tests `exportEntry` and `importEntry`. test/cli/backup tests them as part of a whole backup. */

import type { ExportedEntry } from '#sdk/index.js'
import { test } from '#tap'
import { Ringhold } from './client.ts'
import { addNode, agree } from './in-process-fleet.ts'

const entry = { value: Buffer.from('v'), contentType: 'text/plain' }

test('an imported entry is exempt from default TTLs, and later writes are not', async (t) => {
  const node = await addNode(t, [], 'n1', { caches: new Map([['default', { ttlMs: 600_000 }]]) })
  await agree([node])
  const client = await Ringhold.connect({ nodes: node.clientUrl, timeoutMs: 30_000 })
  t.teardown(() => client.destroy())
  await Promise.all([client.cache('default', { ttlMs: 60_000 }).importEntry('a', entry), client.set('b', 'v')])
  t.strictSame(await client.exportEntry('a'), { ...entry, expiresAt: undefined, tags: undefined })
  t.type((await client.exportEntry('b'))?.expiresAt, 'number')

  t.equal(await client.importEntry('c', { ...entry, expiresAt: Date.now() }), undefined)
  for (const wrong of [undefined, { ...entry, value: 'v' }, { ...entry, expiresAt: new Date() }])
    await t.rejects(client.importEntry('c', wrong as unknown as ExportedEntry), { code: 'RINGHOLD_BAD_OPTION' })
  t.equal(await client.exportEntry('c'), undefined)
})
