import * as fc from 'fast-check'
import { TokenSet } from '#node/replication/token-set.js'
import { Digests } from '#node/store/digests.js'
import { test } from '#tap'
import { holds } from '../../property.ts'

const tokens = [0, 1, 7, 8, 31, 32, 16_383]
const anyStep = fc.record({
  action: fc.constantFrom('toggle', 'toggle', 'toggle', 'toggle', 'reset', 'clear'),
  token: fc.constantFrom(...tokens),
  key: fc.integer({ min: 1, max: 3 }),
})

test('the bitmaps of occupied and of changed tokens, and the combined digest, follow every change', async (t) => {
  const property = fc.property(fc.array(anyStep, { maxLength: 30 }), fc.subarray(tokens), (steps, selected) => {
    const digests = new Digests()
    const keysOf = new Map(tokens.map((token) => [token, new Set<number>()]))
    for (const { action, token, key } of steps) {
      const keys = keysOf.get(token) as Set<number>
      if (action === 'clear') {
        digests.clear()
        for (const each of keysOf.values()) each.clear()
      } else if (action === 'reset') {
        digests.reset(token)
        keys.clear()
      } else if (keys.delete(key)) digests.remove(token, key, token)
      else {
        digests.add(token, key, token)
        keys.add(key)
      }
      const changed = new TokenSet(digests.takeChanged())
      if (!changed.has(token) || changed.size !== (action === 'clear' ? 16_384 : 1)) return false
      if (`${new TokenSet(digests.occupied).toArray()}` !== `${tokens.filter((each) => keysOf.get(each)?.size)}`)
        return false
    }
    const union = new Digests()
    for (const token of selected) for (const key of keysOf.get(token) ?? []) union.add(0, key, token)
    return JSON.stringify(digests.sumOf(TokenSet.of(selected).bits)) === JSON.stringify(union.of(0))
  })
  await holds(t, 'as in a model', property)
})
