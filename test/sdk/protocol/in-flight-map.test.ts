import * as fc from 'fast-check'
import { InFlightMap } from '#sdk/protocol/index.js'
import { test } from '#tap'
import { holds } from '../../property.ts'

test('a map of entries in flight behaves like a Map across its copies', async (t) => {
  const steps = fc.array(fc.tuple(fc.boolean(), fc.nat(20)), { minLength: 1_500 })
  const property = fc.property(steps, (given) => {
    const [map, model] = [new InFlightMap<number, number>(), new Map<number, number>()]
    return given.every(([isSet, key], at) => {
      for (const each of [map, model]) isSet ? each.set(key, at) : each.delete(key)
      const hasSameValues = [...map.values()].join() === [...model.values()].join()
      return hasSameValues && map.size === model.size && map.get(key) === model.get(key)
    })
  })
  await holds(t, 'the entries and their order are equal', property, 5)
})

test('an iteration skips an entry that is removed after the map was copied', async (t) => {
  const map = new InFlightMap<string, string>()
  for (const key of ['a', 'b', 'c']) map.set(key, key)
  const values = map.values()
  t.equal(values.next().value, 'a')
  for (let count = 0; count < 1_000; count++) map.set('a', 'a')
  map.delete('b')
  t.strictSame([...values], ['c'])
})
