import { CacheReads, noReads } from '#node/observability/cache-reads.js'
import { test } from '#tap'

const key = { bytes: Buffer.from('user:1'), from: 0, to: 6 }

test('reads stop being recent after five minutes, also across a stall, and stay in the totals', async (t) => {
  const reads = new CacheReads()
  const counts = reads.of('c')
  counts.addMisses('evicted', 3, key)
  reads.tick(30_000)
  counts.addMisses('expired', 2, key)
  reads.tick(299_999)
  t.strictSame([counts.recent, reads.recentSinceMs], [{ ...noReads, evicted: 3, expired: 2 }, 0])
  reads.tick(300_000)
  t.strictSame([counts.recent, reads.recentSinceMs], [{ ...noReads, expired: 2 }, 30_000])
  t.match(reads.sampledMissesOf('c'), { length: 2, 0: { reason: 'expired' }, 1: { reason: 'expired' } })
  counts.total.hits++
  reads.tick(86_400_000)
  t.strictSame([counts.recent, counts.total], [noReads, { ...noReads, hits: 1, evicted: 3, expired: 2 }])
  t.strictSame(reads.sampledMissesOf('c'), [])
})

test('made-up names displace neither a cache that is busy now nor one that was busy earlier', async (t) => {
  const reads = new CacheReads()
  for (let at = 0; at < 1_500; at++) reads.of(`old${at}`).total.hits += 100 + at
  reads.tick(300_000)
  reads.of('new').addMisses('evicted', 2, key)
  t.notOk(reads.hasDroppedRecent)
  for (let at = 0; at < 5_000; at++) reads.of(`made-up${at}`).addMisses('never', 1, key)
  t.strictSame([reads.of('new').recent.evicted, reads.of('old1499').total.hits], [2, 1_599])
  t.ok(reads.hasDroppedRecent)
  t.equal(reads.sampledMissesOf('new').length, 2)
  const dropped = Array.from({ length: 5_000 }, (_, at) => `made-up${at}`).findLast((name) => !reads.counts.has(name))
  t.strictSame(reads.sampledMissesOf(dropped), [], 'a dropped cache leaves the sample')
  reads.tick(600_000)
  t.notOk(reads.hasDroppedRecent)
})
