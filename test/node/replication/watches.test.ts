import { test } from 'tap'
import { Watches } from '#node/replication/commands/watches.js'
import { FrameReader, FrameWriter, type News, readNews } from '#sdk/protocol/index.js'
import { hash32 } from '#sdk/ring/index.js'

const seed = 5
const place = (key: string, token = 3) => ({ token, key: Buffer.from(key) })

function newWatch(watches = new Watches(seed)) {
  const writer = new FrameWriter()
  const port = { writer, isFull: false, hasRoom: () => !port.isFull, onWritten: () => {} }
  const heard = (): News[] => {
    const reader = new FrameReader({ frameBytesMax: 1_000, fault: 'RINGHOLD_BAD_REPLY' })
    reader.feed(writer.take())
    const news: News[] = []
    while (reader.next()) news.push(readNews(reader))
    return news
  }
  return { watches, watch: watches.open(port), port, heard }
}

test('an invalidation stream receives changes only for the tokens that it watches', async (t) => {
  const { watches, watch, heard } = newWatch()
  const second = newWatch(watches)
  watch.add(3)
  for (const key of ['a', 'b']) watches.changed(place(key))
  watches.changed(place('c', 4))
  watches.cleared('pages')
  t.match(heard(), [
    { number: 1, hash: hash32('a', seed) },
    { number: 2, hash: hash32('b', seed) },
    { number: 3, cache: 'pages' },
  ])
  t.match(second.heard(), [{ number: 1, cache: 'pages' }])
})

test('messages for a slow stream are dropped, and the gap in sequence numbers reveals the loss', async (t) => {
  const { watches, watch, port, heard } = newWatch()
  watch.add(3)
  port.isFull = true
  for (let count = 0; count < 100_000; count++) watches.changed(place('a'))
  t.equal(port.writer.length, 0)
  port.isFull = false
  watch.confirm(9)
  watches.changed(place('a'))
  t.match(heard(), [{ number: 100_000, id: 9, hash: undefined }, { number: 100_001 }])
})

test('a stream is notified when the node stops tracking its tokens, and gets no key changes until its next read', async (t) => {
  const { watches, watch, heard } = newWatch()
  watch.add(3)
  watches.lost()
  watches.changed(place('a'))
  t.match(heard(), [{ number: 1, hash: undefined, cache: undefined, id: 0 }])
  watches.close(watch)
  watches.cleared('pages')
  t.strictSame(heard(), [])
})
