import { WaitingWrites } from '#sdk/call/bursts/waiting-writes.js'
import { type Command, packTags } from '#sdk/protocol/index.js'
import { test } from '#tap'
import { settlesAtOnce } from '../event-order.ts'

const writeOf = (key: string): Command => {
  return { type: 'set', cache: 'c', key, value: Buffer.from('v'), contentType: 'a/b', tags: packTags(['t']) }
}

test('a clear or an invalidation waits for a slow write, even after a later write has ended', async (t) => {
  for (const tags of [undefined, ['t']]) {
    const writes = new WaitingWrites()
    const [slow, fast] = [writeOf('slow'), writeOf('fast')]
    const wait = () => Promise.resolve(writes.whenEnded('c', tags))
    writes.add(slow)
    const waits = [wait()]
    writes.add(fast)
    waits.push(wait())
    writes.ended(fast)
    waits.push(wait())
    t.strictSame(await Promise.all(waits.map(settlesAtOnce)), [false, false, false])
    writes.ended(slow)
    t.ok(await settlesAtOnce(Promise.all(waits)))
    t.equal(writes.whenEnded('c', tags), undefined)
  }
})
