import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { hash32, Ring, type RingInput } from '#sdk/ring/index.js'
import { test } from '#tap'

const root = new URL('../../../', import.meta.url)
const file = new URL('sdk/golden/ring-vectors.json', root)

interface Golden {
  readonly keys: readonly string[]
  readonly rings: readonly (RingInput & {
    readonly title: string
    readonly checksum: string
    readonly vectors: readonly [hash: number, token: number, owners: string[]][]
  })[]
}

const golden = JSON.parse(readFileSync(file, 'utf8')) as Golden

for (const { title, checksum, vectors, ...input } of golden.rings) {
  test(`golden ring: ${title}`, async (t) => {
    const ring = new Ring(input)
    t.equal(ring.checksum, checksum, 'the checksum, which covers the owners of every token')
    t.equal(vectors.length, golden.keys.length)
    const computed = golden.keys.map((key) => [hash32(key, input.seed), ring.token(key), ring.owners(ring.token(key))])
    t.strictSame(computed, vectors)
  })
}

test('the golden keys cover lengths from 1 to 512 bytes and characters of 1 to 4 bytes', async (t) => {
  const sizes = golden.keys.map((key) => Buffer.byteLength(key))
  t.equal(Math.min(...sizes), 1)
  t.equal(Math.max(...sizes), 512)
  const widths = new Set(golden.keys.flatMap((key) => [...key].map((character) => Buffer.byteLength(character))))
  t.strictSame([...widths].sort(), [1, 2, 3, 4])
})

test('golden vectors are not overwritten by accident', async (t) => {
  const script = new URL('scripts/golden-vectors.js', root)
  const { status, stderr } = spawnSync(process.execPath, [fileURLToPath(script)], { encoding: 'utf8' })
  t.equal(status, 1)
  t.match(stderr, /frozen/)
  t.strictSame(JSON.parse(readFileSync(file, 'utf8')), golden)
})
