import { test } from 'tap'
import { PeerBufferPool } from '#node/net/peer-buffer-pool.js'

const mebibyte = 2 ** 20

test('a full pool allocates buffers separately instead of making callers wait', async (t) => {
  const pool = new PeerBufferPool(0)
  const pieces = Array.from({ length: 11 }, () => pool.take(mebibyte))
  t.equal(pool.bytes, 9 * mebibyte)
  t.equal(pool.borrowedBytes, 11 * mebibyte)
  t.equal(new Set(pieces.map(({ buffer }) => buffer)).size, 3)
  for (const piece of pieces) pool.give(piece)
  t.equal(pool.borrowedBytes, 0)
  t.equal(pieces.filter(({ length }) => length === 0).length, 2, 'separately allocated buffers are freed at once')
  t.throws(() => pool.give(pieces[0] as Uint8Array), TypeError)
  t.throws(() => pool.give(new Uint8Array(mebibyte)), TypeError)
})

test('the pool grows with the memory for entries, up to 64 MiB', async (t) => {
  const sizes = [64 * mebibyte, 1_024 * mebibyte, 100_000 * mebibyte].map((bytes) => new PeerBufferPool(bytes).bytes)
  t.strictSame(sizes, [9 * mebibyte, 32 * mebibyte, 64 * mebibyte])
})

test('writer buffers double while they are small, and then grow in fixed steps', async (t) => {
  const { writers } = new PeerBufferPool(0)
  t.strictSame(
    [1, 32_769, 200_000, 262_145, 1_100_000].map((bytes) => writers.take(bytes).length),
    [32_768, 65_536, 262_144, 524_288, 1_310_720],
  )
})
