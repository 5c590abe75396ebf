import { createSecretKey } from 'node:crypto'
import * as fc from 'fast-check'
import { MacSigner, MacVerifier, segmentBytesMax, shortBytesMax } from '#node/peers/mac.js'
import { RingholdError } from '#sdk/protocol/index.js'
import { test } from '#tap'
import { holds } from '../../property.ts'

const key = { long: createSecretKey(Buffer.alloc(32, 1)), short: Buffer.alloc(32, 1) }
const otherKey = { long: createSecretKey(Buffer.alloc(32, 2)), short: Buffer.alloc(32, 2) }

/** Returns the wire bytes for the given writes, with their MAC headers, as one buffer per write. */
const signed = (writes: readonly Uint8Array[], signer = new MacSigner(key)) =>
  writes.map((write) => Buffer.concat(signer.sign(write)))

/** Verifies the chunks in order. Returns the bytes accepted before any failure, and whether verification failed. */
function read(chunks: readonly Uint8Array[]): { taken: Buffer; isRefused: boolean } {
  const verifier = new MacVerifier(key, 'RINGHOLD_BAD_REQUEST')
  const taken: Uint8Array[] = []
  try {
    for (const chunk of chunks) taken.push(...verifier.verify(new Uint8Array(chunk)).map((part) => Buffer.from(part)))
  } catch (error) {
    if (!(error instanceof RingholdError)) throw error
    return { taken: Buffer.concat(taken), isRefused: true }
  }
  return { taken: Buffer.concat(taken), isRefused: false }
}

/** Generates both short writes, which use SHA-512/256, and long writes, which use GMAC. */
const write = fc.tuple(fc.uint8Array({ minLength: 1, maxLength: 60 }), fc.boolean()).map(([bytes, isLong]) => {
  if (!isLong) return bytes
  const long = new Uint8Array(shortBytesMax + bytes.length)
  long.set(bytes)
  return long
})
const writes = fc.array(write, { minLength: 1, maxLength: 6 })

test('signed writes are verified and returned unchanged, however the network splits them', async (t) => {
  const cuts = fc.array(fc.nat(8_000), { maxLength: 8 })
  const property = fc.property(writes, cuts, (written, at) => {
    const wire = Buffer.concat(signed(written))
    const ends = [...at.map((end) => Math.min(end, wire.length)), wire.length].sort((a, b) => a - b)
    const { taken, isRefused } = read(ends.map((end, index) => wire.subarray(ends[index - 1] ?? 0, end)))
    return !isRefused && taken.equals(Buffer.concat(written))
  })
  await holds(t, 'writes survive any splitting', property)
})

test('a write that spans several 64 KiB segments is verified at any read size', async (t) => {
  const long = new Uint8Array(2.5 * segmentBytesMax).map((_, at) => at)
  const [wire] = signed([long]) as [Buffer]
  for (const size of [wire.length, 65_536, 16_384, 10_000]) {
    const chunks = Array.from({ length: Math.ceil(wire.length / size) }, (_, at) =>
      wire.subarray(at * size, (at + 1) * size),
    )
    t.ok(read(chunks).taken.equals(long), `${size} bytes per read`)
  }
})

test('forged, modified, replayed, dropped, truncated or reordered segments are never accepted', async (t) => {
  type Attack = (wire: Buffer[], at: number, bit: number) => void
  const attacks: Record<string, Attack> = {
    changed: (wire, at, bit) => {
      const write = wire[at] as Buffer
      const place = (bit >> 3) % write.length
      write[place] = (write[place] as number) ^ (1 << (bit & 7))
    },
    repeated: (wire, at) => wire.splice(at, 0, wire[at] as Buffer),
    'left out': (wire, at) => wire.splice(at, 1),
    cut: (wire, at, bit) => {
      const write = wire[at] as Buffer
      wire[at] = write.subarray(0, bit % write.length)
    },
    forged: (wire, at) => wire.splice(at, 0, ...signed([Buffer.from('clear')], new MacSigner(otherKey))),
    exchanged: (wire, at) => wire.push(...wire.splice(at, 1)),
  }
  for (const [name, attack] of Object.entries(attacks)) {
    const property = fc.property(writes, fc.nat(), fc.nat(), (written, place, bit) => {
      const wire = signed(written)
      const at = place % wire.length
      attack(wire, at, bit)
      const { taken } = read(wire)
      // Only the writes before the point of tampering may be accepted.
      const unmodified = Buffer.concat(
        name === 'exchanged' && at === written.length - 1 ? written : written.slice(0, at),
      )
      return taken.equals(unmodified) || (name === 'repeated' && taken.equals(Buffer.concat(written.slice(0, at + 1))))
    })
    await holds(t, name, property)
  }
})

test('an invalid segment length is rejected before a buffer is allocated for it', async (t) => {
  for (const length of [0, segmentBytesMax + 1, 0xffff_ffff]) {
    const head = Buffer.alloc(20)
    head.writeUInt32LE(length)
    t.match(read([head]), { isRefused: true }, `${length}`)
  }
})
