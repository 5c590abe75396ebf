import * as fc from 'fast-check'
import { KeyPattern } from '#cli/key-pattern.js'
import { storedKeyOf } from '#sdk/commands.js'
import { defaultLimits } from '#sdk/protocol/limits.js'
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

test('a shortened key is judged by its start, and never by its hash', async (t) => {
  const key = `page:${'x'.repeat(600)}:draft`
  const listed = storedKeyOf(key, defaultLimits)
  const verdicts = {
    match: ['*', 'page:*', 'p?ge:*x*', `${key.slice(0, 447)}*`, listed],
    mismatch: ['user:*', 'user:*:draft', 'page:?', key.slice(0, 447)],
    unknown: [
      'page:*:draft',
      'page:*[0-9a-f]',
      '*#*',
      '*draft*',
      `${key.slice(0, 448)}*`,
      `${listed.slice(0, 449)}*`,
      `${listed}*:final`,
      `${listed}?`,
      key,
    ],
  }
  for (const [verdict, patterns] of Object.entries(verdicts))
    for (const text of patterns) t.equal(new KeyPattern(text).judge(listed), verdict, text.slice(-20))
})

test('a verdict on a shortened key is true of the whole key, and the nodes list every possible match', async (t) => {
  const textOf = (...units: string[]) => fc.string({ unit: fc.constantFrom(...units), maxLength: 5 })
  const parts = [textOf('a', '😀', '*', '?', '[0-9]', '#'), textOf('a', '😀', '#'), fc.integer({ min: 440, max: 448 })]
  const isTrue = fc.property(...parts, (text, middle, length) => {
    const start = 'x'.repeat(length)
    const key = start + middle + 'a'.repeat(80)
    const [pattern, listed] = [new KeyPattern(start + text), storedKeyOf(key, defaultLimits)]
    if (!pattern.matches(key)) return pattern.judge(listed) !== 'match'
    return pattern.judge(listed) !== 'mismatch' && listed.startsWith(pattern.storedPrefix)
  })
  await holds(t, 'the verdicts are true', isTrue)
})
