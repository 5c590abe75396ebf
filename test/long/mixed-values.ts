/** Checks that the SDKs of two versions share values. */
import { isDeepStrictEqual } from 'node:util'
import { Ringhold, typedJson } from '@ringhold/sdk'
import * as fc from 'fast-check'
import type { Test } from '#tap'
import type { RollingFleet } from '../end-to-end/rolling-fleet.ts'
import { freezableValues, typedValues } from '../sdk/typed-values.ts'
import { isSameValue, temporalOf } from '../sdk/value-kinds.ts'
import { seed } from '../seed.ts'
import { releasedExports } from './released-build.ts'
import { clientOptionsFor } from './rolling-upgrade.ts'

export async function checkMixedValues(t: Test, fleet: RollingFleet, release: string): Promise<void> {
  const released = await releasedExports(release)
  const options = { ...clientOptionsFor(fleet), cache: 'values' }
  await using previous = await released.Ringhold.connect(options)
  await using current = await Ringhold.connect(options)
  const previousTyped = previous.cache('values', { codec: released.typedJson })
  const storedOf = async () => {
    const { contentType, value = [] } = (await current.getBytes('k')) ?? {}
    return `${contentType} ${Buffer.from(value)}`
  }
  const isRefused = (write: Promise<unknown>) =>
    write.then(
      () => false,
      ({ code }) => code === 'RINGHOLD_BAD_VALUE',
    )
  t.capture(process, 'emitWarning')

  const actsAlike = async (value: unknown) => {
    if (await isRefused(previous.set('k', value))) return isRefused(current.set('k', value))
    const [stored, expected] = [await storedOf(), await previous.get('k')]
    await current.set('k', value)
    for (const cache of [previous, current, previous])
      if (!isDeepStrictEqual(await cache.update('k', (it) => it), expected) || (await storedOf()) !== stored)
        return false
    return true
  }
  const values = fc.oneof(typedValues, freezableValues)
  await t.resolves(fc.assert(fc.property(values, actsAlike), { seed }), 'both write and read alike')

  const staysTheSame = async (value: unknown) => {
    await previousTyped.set('k', value)
    const expected = await previous.get('k')
    for (const cache of [current, current.cache('values', { codec: typedJson }), previousTyped])
      if (!isDeepStrictEqual(await cache.update('k', (it) => it), expected)) return false
    return isDeepStrictEqual(await current.get('k'), expected)
  }
  await t.resolves(fc.assert(fc.property(values, staysTheSame), { seed }), 'stored typed values keep their meaning')

  const due = temporalOf('PlainDate', '2027-01-31')
  const row = { at: new Date(0), due, link: new URL('http://a/'), pattern: /a/ }
  for (const writer of [previous, current]) {
    await writer.set('k', row)
    for (const cache of [previous, current, previous])
      t.ok(isSameValue(await cache.update('k', (it) => it), row), 'both keep Temporal objects, URLs and patterns')
  }

  await previous.clear()
  await current.set('k', 1)
  t.strictSame((await previous.keys().next()).value, 'k', 'the previous SDK clears and lists')
  await current.clear()
  t.equal(await previous.count(), 0, 'the current SDK clears')
}
