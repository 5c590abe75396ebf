import { encodeKeyBatch, missingType } from '@ringhold/sdk/internal/protocol'
import { attachKeyBatch } from '#node/operations/key-batch-request.js'
import { test } from '#tap'
import { busyFleet, setTo } from '../replication/busy-key.ts'

test('a key batch counts its reads of a stale value, but not those of a fresh one or a cached miss', async (t) => {
  const { a, commandOf, send } = busyFleet()
  const key = { cache: '', key: '' }
  const reads = [true, false].map((isWhole) => ({ type: 'get', ...key, isWhole }))
  const commands = ['application/json; stale-ms=60000', 'application/json; stale-ms=59999', missingType].flatMap(
    (contentType) => [{ type: 'set', ...key, value: Buffer.from('1'), contentType, ttlMs: 60_000 }, ...reads],
  )
  const batch = commandOf({ ...setTo(''), value: encodeKeyBatch(commands) })
  attachKeyBatch(batch, undefined)
  send([batch], a)
  t.match(a.counters, { hits: 4, staleHits: 1, misses: 2 })
  t.match(a.counters.cacheReads.of(batch.cache).total, { hits: 4, stale: 1 })
})
