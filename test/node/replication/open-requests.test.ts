import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import { OpenRequests, ringBufferSize } from '#node/replication/open-requests.js'
import { test } from '#tap'
import { holds } from '../../property.ts'

test('the table of open requests behaves like a Map, however long a request stays open', async (t) => {
  const step = fc.record({
    added: fc.nat(ringBufferSize),
    takenBack: fc.array(fc.nat(3 * ringBufferSize), { maxLength: 40 }),
  })
  const isAsMap = fc.property(fc.constantFrom(0, 2 ** 31 - 50, 2 ** 40), fc.array(step), (first, steps) => {
    const [open, map] = [new OpenRequests<string>(), new Map<number, string>()]
    let last: number = first
    return steps.every(({ added, takenBack }) => {
      for (let count = 0; count < added; count++) {
        open.add(++last, `request ${last}`)
        map.set(last, `request ${last}`)
      }
      for (const back of takenBack) {
        if (open.take(last - back) !== map.get(last - back)) return false
        map.delete(last - back)
      }
      return open.size === map.size && isDeepStrictEqual(open.numbers(), [...map.keys()])
    })
  })
  await holds(t, 'the table matches the Map', isAsMap, 200)
})
