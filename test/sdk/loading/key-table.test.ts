import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { KeyTable, slotCount, slotOf } from '#sdk/loading/key-table.js'
import { test } from '#tap'
import { holds } from '../../property.ts'

const recordOf = (cache, key) => ({ cache, key, slot: slotOf(key), previous: undefined, next: undefined })

test('the table acts like a Map, also for keys that share a slot', async (t) => {
  const keys = ['other']
  for (let at = 0; keys.length < 4; at++) if (slotOf(`key-${at}`) === 0) keys.push(`key-${at}`)
  const isLikeMap = (toggled) => {
    const all = ['a', 'b'].flatMap((cache) => keys.map((key) => recordOf(cache, key)))
    const [table, model] = [new KeyTable(), new Set<(typeof all)[number]>()]
    for (const record of toggled.map((at) => all[at])) {
      if (model.delete(record)) table.delete(record)
      else {
        model.add(record)
        table.add(record)
      }
      for (const each of all) assert.equal(table.get(each.cache, each.key), model.has(each) ? each : undefined)
      assert.deepEqual([table.size, table.all().length], [model.size, model.size])
      const ofCache = [...model].filter(({ cache }) => cache === 'a').map(({ key }) => key)
      assert.deepEqual(
        table.recordsOf('a').map(({ key }) => key),
        ofCache,
      )
    }
  }
  await holds(t, 'after any additions and removals', fc.property(fc.array(fc.nat(7)), isLikeMap), 100)
})

test('the table holds more keys than it has slots', async (t) => {
  const table = new KeyTable()
  const records = Array.from({ length: 3 * slotCount }, (_, at) => recordOf('a', `key-${at}`))
  for (const record of records) table.add(record)
  t.ok(records.every((record) => table.get('a', record.key) === record))
  for (const record of records) table.delete(record)
  t.strictSame([table.size, table.get('a', 'key-1')], [0, undefined])
})
