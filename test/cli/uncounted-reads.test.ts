import { join } from 'node:path'
import { Ringhold } from '@ringhold/sdk'
import { uncountedOption } from '@ringhold/sdk/internal/protocol'
import { saveElement } from '#cli/console/collection-edits.js'
import { listEntries } from '#cli/console/entries.js'
import { test } from '#tap'
import { settle, startFleet } from '../integration/in-process-fleet.ts'
import { called, stateFolder } from './ringhold.ts'

test('reads that only inspect entries count as neither hits nor misses', async (t) => {
  const nodes = await startFleet(t, 2)
  await settle(nodes)
  const url = nodes[0]?.clientUrl as string
  const env = { RINGHOLD_NODES: url, RINGHOLD_STATE_DIR: stateFolder(t) }
  const options = { nodes: [url], timeoutMs: 20_000, hedgeAfterMs: 0 }
  await using cache = await Ringhold.connect(options)
  const keys = Array.from({ length: 20 }, (_, at) => `k${at}`)
  await Promise.all(keys.map((key) => cache.hash(key, 'string').set({ name: 'Ada' })))
  const reads = () =>
    nodes.map(({ counters: { hits, misses, cacheReads } }) => [hits, misses, { ...cacheReads.of('default').total }])
  const accesses = () => nodes.map(({ store, clock }) => store.stats(clock.now()).hits)
  const [readsBefore, accessesBefore] = [reads(), accesses()]

  for (const words of [['backup', join(stateFolder(t), 'backup')], ['dump']])
    t.match(await called(words, env), { code: 0 }, String(words[0]))
  t.strictSame(accesses(), accessesBefore, 'eviction sees no access')
  t.strictSame(reads(), readsBefore)

  for (const routing of ['direct', 'forwarded'] as const) {
    const uncounted = { ...options, routing, [uncountedOption]: true }
    await using inspector = await Ringhold.connect(uncounted)
    await listEntries(inspector, [...keys, 'absent'])
    const name = { text: routing, format: 'text' } as const
    for (const key of keys) await saveElement(inspector, key, { type: 'hash', action: 'add', name, value: name })
    t.strictSame(reads(), readsBefore, `the console's reads, ${routing}`)
  }
  t.match(await called(['keys', '--types'], env), { code: 0, stdout: /hash/ })
  for (const { counters } of nodes) t.equal(counters.cacheReads.of('default').total.hits, 0)
  await called(['get', 'k0'], env)
  t.strictNotSame(reads(), readsBefore, 'an ordinary read counts')
})
