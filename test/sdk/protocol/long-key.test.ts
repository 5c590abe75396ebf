import * as fc from 'fast-check'
import { storedKeyOf } from '#sdk/commands.js'
import { Ringhold, RingholdError, type RingholdPartialError } from '#sdk/index.js'
import { defaultLimits, utf8Length } from '#sdk/protocol/index.js'
import { longKeyBytesMax } from '#sdk/protocol/long-key.js'
import { test } from '#tap'
import { holds } from '../../property.ts'
import { fakeFleet, testEachTransport } from '../fake-fleet.ts'

test('a key of up to 512 bytes is stored unchanged, and a longer one as its prefix and hash', async (t) => {
  for (const key of ['a', 'x'.repeat(512), '€'.repeat(170)]) t.equal(storedKeyOf(key, defaultLimits), key)
  t.equal(
    storedKeyOf('x'.repeat(513), defaultLimits),
    `${'x'.repeat(447)}#35ade0090e64e74d6ad04204009c23a4e34b82bdf0f4f317fbcc5f26f9b10241`,
  )
  const limits = { ...defaultLimits, keyBytesMax: 80 }
  const key = fc.string({ unit: 'grapheme', minLength: 1, maxLength: 120 })
  await holds(
    t,
    'stored keys',
    fc.property(key, key, (one, other) => {
      const stored = storedKeyOf(one, limits)
      const isShort = utf8Length(one) <= 80
      return (
        utf8Length(stored) <= 80 &&
        (isShort ? stored === one : one.startsWith(stored.slice(0, stored.lastIndexOf('#')))) &&
        (one === other) === (stored === storedKeyOf(other, limits))
      )
    }),
  )
  for (const none of ['x'.repeat(longKeyBytesMax + 1), `${'x'.repeat(600)}\ud800`, '', 7]) {
    t.throws(() => storedKeyOf(none, defaultLimits), { code: 'RINGHOLD_BAD_KEY' })
  }
})

testEachTransport('long URLs that differ only at the end are distinct keys', async (t, transport) => {
  const fleet = await fakeFleet(t)
  await using cache = await Ringhold.connect({ transport, nodes: fleet.urls })
  const [one, other] = ['1', '2'].map((page) => `/search?${'q=1&'.repeat(300)}page=${page}`) as [string, string]
  await cache.setMany([
    [one, 1],
    [other, 2],
  ])
  t.strictSame(await cache.getMany([other, one]), [2, 1])
  t.equal(await cache.delete(one), true)
  t.equal(await cache.has(one), false)
  for (const node of fleet.members) {
    node.onCommand = (exchange) => {
      exchange.answer(new RingholdError('RINGHOLD_INTERNAL'))
      return true
    }
  }
  const error = await cache.getMany([one]).catch((reason: RingholdPartialError) => reason)
  t.strictSame(
    [...(error as RingholdPartialError).failures.keys()],
    [one],
    'a failure is reported under the original key',
  )
})
