import * as fc from 'fast-check'
import { nameOfText, nameText } from '#cli/console/name-text.js'
import { test } from '#tap'
import { holds } from '../../property.ts'

test('only the unclear characters of a name are escaped', async (t) => {
  for (const name of ['a b', 'é:漢:😀', String.raw`App\Models\User`]) t.equal(nameText(name), name)
  const rows = [
    ['a b ', String.raw`a b\u0020`],
    [' a  b', String.raw`\u0020a\u0020\u0020b`],
    ['a\u00a0b', String.raw`a\u00a0b`],
    ['a\u200bb\n\u202e', String.raw`a\u200bb\u000a\u202e`],
    ['a\u{e0041}', String.raw`a\udb40\udc41`],
    ['e\u0301', String.raw`e\u0301`],
    ['bin\uf7ff', String.raw`bin\xff`],
    [String.raw`bin\xff`, String.raw`bin\u005cxff`],
  ]
  for (const [name, text] of rows) t.equal(nameText(name), text)
  t.equal(nameOfText(String.raw`\x00\xFF`), '\0\uf7ff', "redis-cli's form of a byte is read too")
})

test('every name can be typed as it is shown', async (t) => {
  const parts = ['\\', 'x', 'u', 'ff', '00', '5c', ' ', 'e', '\u0301', '\n', '\uf700', '\uf780', '\u{e0041}']
  const names = fc.oneof(fc.string({ unit: fc.constantFrom(...parts) }), fc.string({ unit: 'binary' }))
  await holds(
    t,
    'the name is identical',
    fc.property(names, (name) => nameOfText(nameText(name)) === name),
  )
})
