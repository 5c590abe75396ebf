/** Tests that an overwritten value does not return after the newer one has gone without a tombstone. */
import { encodeTag, packTags } from '@ringhold/sdk/internal/protocol'
import { dataParts } from '#node/replication/data-parts.js'
import { tagHash } from '#node/store/tag-log.js'
import { test } from '#tap'
import { operationOf, type RedisCommand } from './operations.ts'
import { SmallNet } from './small-net.ts'

const netOf = (...names: string[]) => new SmallNet(names, { parts: dataParts, settings: { claimTokensMax: 16_384 } })
const alive = (...names: string[]) => Object.fromEntries(names.map((name) => [name, 'alive' as const]))

/** Returns a key that has each of these lists of owners, as the fleet grows from two nodes to four. */
function keyWith(...owners: string[]): string {
  const rings = [2, 3, 4].map((count) => {
    const net = netOf(...'abcd'.slice(0, count))
    net.setView(net.all)
    return net.node('a').engine.ring
  })
  const keys = Array.from({ length: 1_000 }, (_, at) => `key-${at}`)
  return keys.find((key) => rings.every((ring, at) => ring.owners(ring.token(key)).join('') === owners[at])) as string
}

const key = keyWith('ab', 'ac', 'da')

/** Returns a fleet that node c has just joined, which has left the key's value 'old' as a stray on node b. */
function afterJoin(informed = ['a', 'b', 'c']): SmallNet {
  const net = netOf('a', 'b', 'c', 'd')
  net.setView(alive('a', 'b'), ['a', 'b'])
  net.run(1_000)
  net.node('a').set(key, 'old')
  net.run(10)
  net.setView(alive('a', 'b', 'c'), informed)
  net.run(100)
  return net
}

for (const [how, options] of Object.entries({ expired: { ttlMs: 20 }, invalidated: { tags: packTags(['page']) } })) {
  test(`a second new owner does not take a stray that an ${how} entry had overwritten`, async (t) => {
    const net = afterJoin()
    const [a, d] = [net.node('a'), net.node('d')]
    t.equal(net.node('b').storedValue(key), 'old')
    a.set(key, 'new', options)
    net.run(30)
    a.engine.invalidate({ cache: 'default', tags: [tagHash(encodeTag('page'))] }, a.moment, () => {})
    a.perform(a.engine.takeEffects())
    net.run(20)
    net.setView({ ...alive('a', 'b', 'c'), d: 'joining' })
    d.fill()
    while (!d.isFilled) net.run(2)
    net.setView(net.all)
    net.run(5_000)
    for (const node of net.nodes.values()) t.equal(node.storedValue(key), undefined, node.name)
  })
}

test('a former owner drops an overwritten value even if it does not know the new ring yet', async (t) => {
  const net = afterJoin(['a', 'c'])
  net.node('a').set(key, 'new', { ttlMs: 20 })
  net.run(100)
  t.equal(net.node('b').storedValue(key), undefined)
})

test('a former owner drops an overwritten value even if the new replica misses the write', async (t) => {
  const net = afterJoin()
  net.fate = ({ to }) => (to === 'c' ? 'refused' : 1)
  const write = net.node('a').set(key, 'new', { ttlMs: 60_000 })
  net.run(100)
  t.match(write.answer, { outcome: { copies: 1 } })
  t.equal(net.node('b').storedValue(key), undefined)
})

test('a former owner is no longer notified of overwrites once it has no strays', async (t) => {
  const net = afterJoin()
  net.run(3_000)
  t.equal(net.node('b').storedValue(key), undefined)
  for (let writes = 0; writes < 3; writes++) {
    net.node('a').set(key, 'new', { ttlMs: 60_000 })
    net.run(100)
  }
  t.equal(net.sent.filter(({ request }) => request.type === 'evict').length, 1)
})

test('a write that expires while it waits for group commit still replaces the value on the replica', async (t) => {
  const net = netOf('a', 'b')
  net.setView(net.all)
  net.run(1_000)
  net.fate = () => 10
  const run = (command: RedisCommand) =>
    net.node('a').execute(operationOf({ cache: 'default', key: Buffer.from(key) }, [command]))
  run(['SET', 'old', 'GET'])
  net.run(1)
  run(['PEXPIRE', '5'])
  net.run(15)
  t.equal(net.node('b').storedValue(key), 'old')
  net.run(100)
  t.equal(net.node('b').storedValue(key), undefined)
})
