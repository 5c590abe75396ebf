import * as fc from 'fast-check'
import type { NodeEvent } from '#node/observability/event-log.js'
import { EventLog, retainedMax } from '#node/observability/event-log.js'
import { test } from '#tap'
import { holds } from '../../property.ts'

const ring: NodeEvent = { type: 'ring', ring: 'r', members: 1, tokens: 1 }
const cut: NodeEvent = { type: 'cut', cache: 'c' }

const newLog = (start = 'a') => new EventLog({ node: 'n', start, time: () => 'noon' })

test('since() returns exactly the events after the given ID, in order', async (t) => {
  const batches = fc.array(fc.boolean(), { maxLength: retainedMax })
  await holds(
    t,
    'no event is missing or repeated',
    fc.property(batches, batches, (before, later) => {
      const log = newLog()
      for (const isCut of before) log.add(isCut ? cut : ring)
      const heard = log.since(undefined)
      for (const isCut of later) log.add(isCut ? cut : ring)
      const types = log.since(heard.at(-1)?.id).map(({ type }) => type)
      const wanted = later.map((isCut) => (isCut ? 'cut' : 'ring'))
      return types.join() === [...(heard.length === 0 ? before.map(() => '') : []), ...wanted].join()
    }),
    200,
  )
})

test('retention is limited per type, so a burst of one type does not push out others', async (t) => {
  const log = newLog()
  log.add(ring)
  for (let at = 0; at < 3 * retainedMax; at++) log.add(cut)
  const kept = log.since(undefined)
  t.equal(kept.length, retainedMax + 1)
  t.match(kept[0], { type: 'ring', id: 'a-1', node: 'n', time: 'noon' })
})

test('a missing, malformed or pre-restart ID returns all retained events', async (t) => {
  const log = newLog('b')
  log.add(ring)
  log.add(cut)
  for (const id of [undefined, '', 'a-1', 'b', 'b-x', 'nonsense']) t.equal(log.since(id).length, 2, String(id))
  t.equal(log.since('b-2').length, 0)
})
