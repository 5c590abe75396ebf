import * as fc from 'fast-check'
import { PeerOrder, sample, shuffle } from '#node/membership/peer-order.js'
import { test } from '#tap'
import { holds } from '../../property.ts'
import { seededRandom } from '../../sim/random.ts'

test('every peer is selected once per pass, including new members', async (t) => {
  const random = seededRandom(7)
  const peers = Array.from({ length: 10 }, (_, index) => `node-${index}`)
  const order = new PeerOrder(random)
  const selections = new Map<string, number>()
  for (let round = 0; round < 50; round++) {
    for (const name of order.next(2, peers, () => true)) selections.set(name, (selections.get(name) ?? 0) + 1)
  }
  t.same(new Set(selections.values()), new Set([10]), '100 selections, 10 for each peer')
  order.next(2, peers, () => true)
  order.add('node-new')
  const rest = [...order.next(5, peers, () => true), ...order.next(4, peers, () => true)]
  t.ok(rest.includes('node-new'))
  t.same(
    order.next(3, ['a', 'b'], (name) => name !== 'a'),
    ['b'],
    'only accepted peers are returned',
  )
  t.same(
    order.next(3, [], () => true),
    [],
  )
})

test('shuffle and sample neither lose nor duplicate elements', async (t) => {
  const property = fc.property(fc.uniqueArray(fc.nat()), fc.nat({ max: 9 }), fc.nat(), (list, count, seed) => {
    const random = seededRandom(seed)
    const drawn = sample([...list], count, { random, accept: (one) => one % 2 === 0 })
    const even = list.filter((one) => one % 2 === 0)
    const isValid = new Set(drawn).size === drawn.length && drawn.every((one) => even.includes(one))
    return (
      isValid &&
      drawn.length === Math.min(count, even.length) &&
      shuffle([...list], random)
        .sort()
        .join() === [...list].sort().join()
    )
  })
  await holds(t, 'any list', property)
})
