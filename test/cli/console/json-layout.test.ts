import * as fc from 'fast-check'
import { formatJson, formattedCharsMax, formattedDepthMax } from '#cli/console/json-layout.js'
import { test } from '#tap'

test('JSON is indented like JSON.stringify, and restored exactly', async (t) => {
  const property = fc.property(fc.jsonValue({ maxDepth: 4, stringUnit: 'binary-ascii' }), (value) => {
    const stored = JSON.stringify([value])
    const json = formatJson(stored)
    return json?.text === JSON.stringify([value], null, 2) && json.restore(json.text) === stored
  })
  await t.resolves(fc.assert(property))
})

test('numbers, escapes, duplicate fields and their order stay as they are written', async (t) => {
  const fields = ['"b":12345678901234567890', '"2":1.0', '"b":-0E+999', String.raw`"1":"\u00e9\/ \\"`]
  t.equal(formatJson(`{${fields}}`)?.text, `{\n  ${fields.join(',\n  ').replaceAll(':', ': ')}\n}`)
})

test('an edit gets the layout of the stored value, unless it is not JSON', async (t) => {
  t.equal(formatJson('{"a": 1}\n')?.restore('{\n  "a":[2,"b,c"]\n}'), '{"a": [2, "b,c"]}\n')
  t.equal(formatJson('[1]')?.restore('[\n  1 2\n]'), '[\n  1 2\n]')
})

test('text that is not JSON, has its own layout, or is too long or too deep is not indented', async (t) => {
  const nested = (depth: number) => `${'['.repeat(depth)}1${']'.repeat(depth)}`
  const long = (chars: number) => `["${'x'.repeat(chars - 4)}"]`
  for (const text of ['', '1', '{}', '{a:1}', '[1,\n2]', nested(formattedDepthMax + 1), long(formattedCharsMax + 1)])
    t.equal(formatJson(text), undefined)
  t.ok(formatJson(nested(formattedDepthMax)) && formatJson(long(formattedCharsMax)))
})
