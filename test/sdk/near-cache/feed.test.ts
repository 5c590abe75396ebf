import { test } from 'tap'
import { NearCaches } from '#sdk/near-cache/near-caches.js'
import { InvalidationStream, staleMsMax } from '#sdk/transport/invalidation-stream.js'

function newFeed() {
  const near = new NearCaches(Number, () => undefined)
  near.open('default', {})
  const asked: number[] = []
  return { near, asked, feed: new InvalidationStream(near, (id) => asked.push(id)) }
}

test('a node is trusted for so long from a question that it answered, and asked again in time', async (t) => {
  const { feed, asked } = newFeed()
  feed.confirm(1_000)
  t.ok(feed.isTrusted(1_100))
  t.strictSame(asked, [])
  t.ok(feed.isTrusted(1_500))
  t.ok(feed.isTrusted(1_900))
  t.strictSame(asked, [1], 'one question at a time')
  feed.take({ number: 0, id: 1 })
  t.ok(feed.isTrusted(1_500 + staleMsMax), 'from when it was asked')
  t.notOk(feed.isTrusted(1_501 + staleMsMax))
  t.ok(asked.length > 1, 'also when no answer came to the last')
})

test('a number that is missing puts all in doubt that was asked for before', async (t) => {
  const rows: [what: string, news: Parameters<InvalidationStream['take']>[0][], isDoubted: boolean][] = [
    [
      'the next changes',
      [
        { number: 1, hash: 7 },
        { number: 2, cache: 'default' },
        { number: 3, hash: 7 },
      ],
      false,
    ],
    [
      'an answer without news',
      [
        { number: 1, hash: 7 },
        { number: 1, id: 1 },
      ],
      false,
    ],
    ['a change after one that was not told', [{ number: 2, hash: 7 }], true],
    ['an answer that tells of one that was not told', [{ number: 1, id: 1 }], true],
    ['a number without a change', [{ number: 1, hash: 7 }, { number: 2 }], true],
  ]
  for (const [what, news, isDoubted] of rows) {
    const { feed } = newFeed()
    for (const each of news) feed.take(each)
    t.equal(feed.doubtedAt > 0, isDoubted, what)
  }
})

test('a change counts for its key, and for what was asked for before', async (t) => {
  const { near, feed } = newFeed()
  const before = near.order
  feed.take({ number: 1, hash: 7 })
  t.ok(near.changedAt(near.slotOf('7')) > before)
  t.equal(near.changedAt(near.slotOf('8')), 0)
  t.ok(near.changedAt(near.slotOf('7')) <= near.order)
})
