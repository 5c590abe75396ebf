import * as fc from 'fast-check'
import { BufferPool } from '#node/memory/buffer-pool.js'
import { brokenInvariantsOf, withoutPoison } from '#support/self-checks.ts'
import { test } from '#tap'
import { holds } from '../../property.ts'

const mebibyte = 2 ** 20

test('a full pool allocates buffers separately instead of making callers wait', async (t) => {
  withoutPoison(t)
  const pool = new BufferPool(9 * mebibyte)
  const pieces = Array.from({ length: 11 }, () => pool.take(mebibyte))
  t.equal(pool.borrowedBytes, 11 * mebibyte)
  t.equal(new Set(pieces.map(({ buffer }) => buffer)).size, 3)
  for (const piece of pieces) pool.give(piece)
  t.equal(pool.borrowedBytes, 0)
  t.equal(pieces.filter(({ length }) => length === 0).length, 2, 'separately allocated buffers are freed at once')
  for (const stranger of [pieces[0] as Uint8Array, new Uint8Array(mebibyte)])
    t.match(await brokenInvariantsOf(() => pool.give(stranger)), [/only a borrowed buffer/])
  t.equal(pool.borrowedBytes, 0)
})

test('in tests, a returned buffer is detached, or overwritten if it is small', async (t) => {
  const pool = new BufferPool(mebibyte)
  const [large, small] = [pool.take(100_000).fill(1), pool.take(5_000).fill(1)]
  pool.give(large)
  pool.give(small)
  t.throws(() => large.subarray(1), TypeError)
  t.notOk(small.includes(1))
})

test('borrowed buffers never overlap, and the block is whole again when all are returned', async (t) => {
  withoutPoison(t)
  const step = fc.tuple(fc.nat(7), fc.integer({ min: 1, max: 100_000 }))
  const property = fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
    const pool = new BufferPool(mebibyte / 4)
    const first = pool.take(1)
    pool.give(first)
    const borrowed = new Map<number, Uint8Array>()
    for (const [user, bytes] of steps) {
      const buffer = borrowed.get(user)
      if (buffer === undefined) borrowed.set(user, pool.take(bytes).fill(user))
      else if (buffer[0] !== user || buffer.at(-1) !== user) return false
      else if (borrowed.delete(user)) pool.give(buffer)
    }
    for (const buffer of borrowed.values()) pool.give(buffer)
    return pool.borrowedBytes === 0 && pool.take(mebibyte / 4).buffer === first.buffer
  })
  await holds(t, 'a pool under any interleaving', property)
})

test('writer buffers double while they are small, and then grow in fixed steps', async (t) => {
  const { writers } = new BufferPool(2 ** 20)
  t.strictSame(
    [1, 32_769, 200_000, 262_145, 1_100_000].map((bytes) => writers.take(bytes).length),
    [32_768, 65_536, 262_144, 524_288, 1_310_720],
  )
})
