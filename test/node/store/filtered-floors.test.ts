import * as fc from 'fast-check'
import { checksumOfKey, forgottenKeysShare } from '#node/store/forgotten-keys.js'
import { VersionFloors } from '#node/store/version-floors.js'
import { test } from '#tap'
import { holds } from '../../property.ts'

const token = 7
const at = (key, cache = 'default') => ({ token, cache, key: Buffer.from(String(key)) })
const drop = (floors, location, version) => floors.dropRecord(token, checksumOfKey(location), version, 600_000)

function filtered(storeBytes = 256 * 2 ** 20) {
  const floors = new VersionFloors(storeBytes)
  floors.setCeiling(token, Number.POSITIVE_INFINITY)
  floors.startFilter(token)
  return floors
}

test('a filtered floor covers every key whose record was dropped', async (t) => {
  const records = fc.array(fc.tuple(fc.string(), fc.constantFrom('a', 'b'), fc.integer({ min: 2 })), { size: 'large' })
  const property = fc.property(records, fc.constantFrom(2 ** 20, 2 ** 28, 3 * 2 ** 28 + 1), (list, storeBytes) => {
    const floors = filtered(storeBytes)
    for (const [key, cache, version] of list) drop(floors, at(key, cache), version)
    return list.every(([key, cache, version]) => floors.floorOfKey(at(key, cache)) >= version)
  })
  await holds(t, 'whatever the size of the filter', property)
})

test('beyond `forgottenKeysShare`, a filter covers more and more of the other keys', async (t) => {
  const bits = (8 * forgottenKeysShare * 256 * 2 ** 20) / 16_384
  const floors = filtered()
  let dropped = 0
  const coveredAfter = (keys) => {
    for (; dropped < keys; dropped++) drop(floors, at(`dropped-${dropped}`), 9)
    return Array.from({ length: 1_000 }, (_, other) => floors.floorOfKey(at(other))).filter(Boolean).length
  }
  t.ok(coveredAfter(bits / 64) <= 1)
  t.ok(coveredAfter(bits / 8) <= 50)
  t.equal(coveredAfter(8 * bits), 1_000)
})

test('earlier records, and the deletes that only a peer has received, cover all keys', async (t) => {
  const floors = new VersionFloors(2 ** 28)
  floors.setCeiling(token, Number.POSITIVE_INFINITY)
  drop(floors, at('earlier'), 3)
  floors.startFilter(token)
  drop(floors, at('later'), 9)
  floors.adopt(token, 8, 600_000, true)
  t.strictSame([floors.floorOfKey(at('other')), floors.floorOfKey(at('later'))], [3, 9])
  floors.adopt(token, 5, 600_000, false)
  t.equal(floors.floorOfKey(at('other')), 5)
  floors.endFilter(token)
  t.equal(floors.floorOfKey(at('other')), 9)
})

test('a filter is emptied when the floors end, and ends when its ring token is dropped', async (t) => {
  const floors = filtered()
  drop(floors, at('first'), 5)
  floors.expire(600_000)
  drop(floors, at('second'), 9)
  t.strictSame([floors.floorOfKey(at('first')), floors.floorOfKey(at('second'))], [0, 9])
  floors.reset(token, 0)
  t.equal(floors.hasFiltered, false)
})

test('an expiry from before its ring token was given up covers only its key, and is not passed on', async (t) => {
  const floors = new VersionFloors(2 ** 28)
  floors.reset(token, 5_000)
  floors.setCeiling(token, Number.POSITIVE_INFINITY)
  const expire = (key, version, notedBy) =>
    floors.dropExpiry(token, checksumOfKey(at(key)), version, { notedBy, keptUntil: 600_000 })
  expire('before', 4, 5_000)
  t.strictSame([floors.floorOfKey(at('before')), floors.floorOfKey(at('other')), floors.dropped(token)], [4, 0, 0])
  expire('after', 6, 6_000)
  t.strictSame([floors.floorOfKey(at('other')), floors.dropped(token)], [6, 6])
})
