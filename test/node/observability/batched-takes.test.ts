import { encodeKeyBatch } from '@ringhold/sdk/internal/protocol'
import { attachKeyBatch } from '#node/operations/key-batch-request.js'
import { test } from '#tap'
import { busyFleet, setTo } from '../replication/busy-key.ts'

test('a key batch counts `take` and `get-and-touch` among the reads of clients, but not as gets', async (t) => {
  const { a, commandOf, send } = busyFleet()
  const key = { cache: '', key: '' }
  const set = { type: 'set', ...key, value: Buffer.from('1'), contentType: 'application/json' }
  const [take, getAndTouch, touch] = ['take', 'get-and-touch', 'touch'].map((type) => ({ type, ...key }))
  const conflicting = { ...take, condition: { type: 'version', versions: [1] } }
  const commands = [take, getAndTouch, touch, set, touch, conflicting, getAndTouch, take, take]
  const batch = commandOf({ ...setTo(''), value: encodeKeyBatch(commands) })
  attachKeyBatch(batch, undefined)
  send([batch], a)
  const { hits, misses, total } = a.counters.cacheReads.of(batch.cache)
  t.strictSame([total.hits, total.never + total.deleted], [2, 3])
  t.strictSame([hits, misses, a.counters.hits, a.counters.misses], [0, 0, 0, 0])
})
