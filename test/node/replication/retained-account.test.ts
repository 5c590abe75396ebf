import { highestLimits } from '@ringhold/sdk/internal/protocol'
import { accountSizesFor } from '#node/memory/sizes.js'
import { SavedReplies } from '#node/replication/dedup/saved-replies.js'
import { RetainedAccount } from '#node/replication/retained-account.js'
import { defaultReplicationSettings } from '#node/replication/settings.js'
import { test } from '#tap'
import { retainedBytesFor } from './bare-parts.ts'
import { SmallNet } from './small-net.ts'

const mebibyte = 2 ** 20
const hitOf = (bytes: number) => ({ type: 'hit', value: new Uint8Array(bytes), contentType: '', version: 1 }) as const

test('the oldest saved replies make way for hints, streams and fetched keys', async (t) => {
  const { retainedBytes } = accountSizesFor(16 * mebibyte)
  const account = new RetainedAccount(retainedBytes)
  const replies = new SavedReplies(1_024, account)
  for (let number = 1; number <= 100; number++) replies.save(number, hitOf(mebibyte))
  const kept = () => Array.from({ length: 100 }, (_, at) => at + 1).filter((number) => replies.get(number, 1))
  t.equal(kept().length, 16)
  account.add('hints', account.shareBytes)
  account.add('streams', account.shareBytes)
  account.add('fetchedKeys', account.shareBytes)
  t.strictSame(kept(), [93, 94, 95, 96, 97, 98, 99, 100])
  t.ok(Object.values(account.bytes).reduce((sum, bytes) => sum + bytes) <= retainedBytes)
})

test('the three shares leave space for a saved reply of the largest size, in every container', async (t) => {
  for (const shortfallBytes of [0, 16 * mebibyte, 1_024 * mebibyte]) {
    const account = new RetainedAccount(accountSizesFor(16 * mebibyte, shortfallBytes).retainedBytes)
    const replies = new SavedReplies(1_024, account)
    replies.save(1, hitOf(highestLimits.valueBytesMax))
    account.add('hints', account.shareBytes)
    account.add('fetchedKeys', account.shareBytes)
    account.add('streams', account.shareBytes + highestLimits.valueBytesMax)
    t.ok(account.shareBytes > 0 && replies.get(1, 1) !== undefined)
  }
})

test('the oldest hints of the largest backlog make way for the hints of another replica', async (t) => {
  const net = new SmallNet(['a', 'b', 'c'], { settings: { retainedBytesMax: retainedBytesFor(750) } })
  net.setView(net.all)
  net.run(100)
  const { replicaTimeoutMs, tickIntervalMs } = defaultReplicationSettings
  const a = net.node('a')
  const write = (replica: string, count: number): string[] => {
    const keys = Array.from({ length: count }, (_, nth) => net.keyOf('a', ['a', replica], nth))
    for (const key of keys) a.set(key, 'x')
    return keys
  }
  const stored = (replica: string, keys: string[]) => keys.map((key) => net.node(replica).storedValue(key) === 'x')
  net.fate = () => 'lost'
  const [first, second] = [write('b', 20), write('c', 2)]
  net.run(replicaTimeoutMs + 2 * tickIntervalMs)
  t.equal(a.engine.status.hints, 10)
  net.fate = () => 1
  net.run(4 * replicaTimeoutMs)
  t.strictSame(stored('c', second), [true, true])
  t.strictSame(stored('b', first), [...new Array(12).fill(false), ...new Array(8).fill(true)])
})
