import { typedJson } from '@ringhold/sdk'
import { checkTypedTags } from '#cli/console/typed-tags.js'
import { test } from '#tap'

const check = (json) => checkTypedTags(Buffer.from(json), typedJson.contentType)

test('all that the SDK writes may be saved', async (t) => {
  const dates = [new Date(0), new Date(Number.NaN), new Date(8e15), new Date(-8e15)]
  const others = [-1n, Number.NaN, -Infinity, undefined, Buffer.of(1), Float32Array.of(1), { $date: 'x' }, { $ref: 1 }]
  await t.resolves(check(typedJson.encode([new Map([[1, new Set(dates)]]), ...others])))
  await t.resolves(check('[{"$date":"2027-01-31"},{"$date":"2027-01-31T23:00-02:00"},{"$date":1,"b":2}]'))
})

test('a tag that the SDK would misread is refused', async (t) => {
  const contents = {
    $date: ['31.01.2027', '01.02.2027', '2027-02-31', '2027-01-31T12:00', 5],
    $bigint: ['', 1],
    $number: ['nan'],
    $Buffer: ['a b'],
    $Float32Array: ['?'],
    $set: ['ab'],
    $map: [[[1]]],
  }
  for (const [tag, all] of Object.entries(contents))
    for (const content of all)
      await t.rejects(check(JSON.stringify({ a: [{ $set: [{ [tag]: content }] }] })), { code: 'RINGHOLD_BAD_REQUEST' })
})
