/** Tests how a coordinator replicates and stores the key batches of many clients. */
import { type Command, encodeKeyBatch, keyBatchBytesMax, packTags } from '@ringhold/sdk/internal/protocol'
import { attachKeyBatch } from '#node/operations/key-batch-request.js'
import { largeRecordBytes } from '#node/replication/commands/replica-logs.js'
import { test } from '#tap'
import { busyFleet, range, resultOf, setTo } from '../busy-key.ts'

const replicationBytesMax = 524_288
const get = { type: 'get', cache: '', key: '' } as const
const increment = { ...get, type: 'increment', by: 1n } as const
const set = { ...get, ...setTo('x'.repeat(1_024)) }
/** Commands that leave a small value, and whose reply makes a large record. */
const swaps = range(largeRecordBytes / 1_024).flatMap(() => [set, get])

function start() {
  const fleet = busyFleet({ settings: { replicationBytesMax } })
  let client = 100
  const batchOf = (commands: Command[], at = fleet.place) => {
    const command = fleet.commandOf({ ...setTo(''), value: encodeKeyBatch(commands) }, { at, client: client++ })
    attachKeyBatch(command, undefined)
    return command
  }
  return { ...fleet, batchOf }
}

for (const keys of [1, 60])
  test(`the replies of batches on ${keys} keys stay within the replication account, and counters continue`, async (t) => {
    const { net, a, placeOf, batchOf, finish, borrowed } = start()
    const boxes = range(60).map((nth) => a.execute(batchOf(swaps, placeOf(nth % keys))))
    let writes = a.engine.borrowed.writes as number
    t.equal(finish([a.execute(batchOf([increment, get], placeOf(keys)))]), 1)
    for (let ms = 0; ms < 100; ms++) {
      writes = Math.max(writes, a.engine.borrowed.writes as number)
      net.run(1)
    }
    t.ok(writes * largeRecordBytes <= replicationBytesMax + keyBatchBytesMax, `${writes} replies are held at once`)
    finish(boxes)
    t.match(boxes.map(resultOf), Array(60).fill({ type: 'hit', copies: 2 }))
    t.strictSame(borrowed(), [])
  })

test('batches with large replies leave in one request with the writes that they include', async (t) => {
  const { net, a, batchOf, finish } = start()
  const first = a.execute(batchOf([increment]))
  net.run(1)
  net.sent.length = 0
  finish([first, ...[[increment], swaps, swaps, swaps].map((commands) => a.execute(batchOf(commands)))])
  t.equal(net.sent.filter(({ request }) => request.type === 'apply').length, 1)
})

test('a batch replaces the old value although the store forgets an invalidation meanwhile', async (t) => {
  const { net, a, place, batchOf, finish, run } = start()
  run(setTo('old'))
  const box = a.execute(batchOf([get, { ...set, tags: packTags(['tag']) }]))
  const version = a.engine.versionAt(a.moment.wallMs)
  a.store.floors.dropInvalidation(place.cache, version, { isMissed: false, keptUntil: net.now + 1_000 })
  finish([box])
  t.match(resultOf(box), { type: 'hit' })
  t.not(a.storedValue(`${place.key}`), 'old')
})
