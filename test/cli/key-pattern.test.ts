import * as fc from 'fast-check'
import { KeyPattern } from '#cli/key-pattern.js'
import { test } from '#tap'
import { holds } from '../property.ts'

test('a pattern matches whole keys by the rules of Redis KEYS', async (t) => {
  const rows: [pattern: string, prefix: string, matching: string[], others: string[]][] = [
    ['user:*', 'user:', ['user:', 'user:1/2\n'], ['user', 'a user:1']],
    ['*:name', '', ['user:1:name'], ['user:names']],
    ['a?c', 'a', ['abc', 'a😀c'], ['ac', 'abbc']],
    ['v[1-3x]', 'v', ['v2', 'vx'], ['v4', 'v-']],
    ['v[^3-1]', 'v', ['v4'], ['v2', 'v']],
    ['v[a\\]-]', 'v', ['va', 'v]', 'v-'], ['vb']],
    ['a\\*.(*', 'a*.(', ['a*.(b'], ['ab.(b', 'a*x(b']],
    ['a[b\\', 'a[b\\', ['a[b\\'], ['ab']],
    [`${'*a'.repeat(40)}b`, '', [`${'a'.repeat(400)}b`], ['a'.repeat(400)]],
  ]
  for (const [text, prefix, matching, others] of rows) {
    const pattern = new KeyPattern(text)
    const found = [...matching, ...others].filter((key) => pattern.matches(key))
    t.strictSame([pattern.prefix, found], [prefix, matching], text)
  }
})

test('a pattern matches the same keys as the equivalent regular expression', async (t) => {
  const textOf = (...units: string[]) => fc.string({ unit: fc.constantFrom(...units), maxLength: 7 })
  const agrees = fc.property(textOf('a', 'b', '*', '?', '[ab]', '[^a]'), textOf('a', 'b', 'c'), (text, key) => {
    const pattern = new KeyPattern(text)
    const expected = new RegExp(`^${text.replaceAll('?', '.').replaceAll('*', '.*')}$`).test(key)
    return pattern.matches(key) === expected && (!expected || key.startsWith(pattern.prefix))
  })
  await holds(t, 'the results agree', agrees)
})
