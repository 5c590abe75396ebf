import { ExpiredVersions } from '#node/store/expired-versions.js'
import { test } from '#tap'

test('the highest expired version of a key is kept until its set is full, and dropping it is reported', async (t) => {
  const displaced: number[][] = []
  const expiredVersions = new ExpiredVersions(0, (...record) => displaced.push(record))
  const sign = { hash: 0xfedcba98 | 0, checksum: -1 }
  t.equal(expiredVersions.isEmpty, true)
  t.equal(expiredVersions.versionOf(sign), undefined)
  expiredVersions.note(sign, 2 ** 50 + 1, 77, 3_000)
  expiredVersions.note(sign, 7, 77, 3_000)
  t.equal(expiredVersions.isEmpty, false)
  t.equal(expiredVersions.versionOf(sign), 2 ** 50 + 1)
  t.equal(expiredVersions.versionOf({ ...sign, checksum: 1 }), undefined, 'half of a fingerprint is not enough')
  for (let checksum = 1; checksum <= 8; checksum++) expiredVersions.note({ ...sign, checksum }, checksum, 5, 4_000)
  t.equal(expiredVersions.versionOf(sign), undefined)
  t.equal(expiredVersions.versionOf({ ...sign, checksum: 8 }), 8)
  t.strictSame(displaced, [[77, 2 ** 50 + 1, 3_000, 2 ** 32 - 1]])
})
