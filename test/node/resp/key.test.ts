import { createHash } from 'node:crypto'
import * as fc from 'fast-check'
import { Key } from '#node/resp/execution/key.js'
import { test } from '#tap'
import { holds } from '../../property.ts'

/** Returns the stored form of a key that is not UTF-8, as the manual describes it. */
function documentedFormOf(key: Uint8Array): string {
  const characters = Array.from(key, (byte) => String.fromCharCode(byte < 0x80 ? byte : 0xf700 + byte))
  const text = characters.join('')
  if (Buffer.byteLength(text) <= 512) return text
  let start = text.slice(0, 447)
  while (Buffer.byteLength(start) > 447) start = start.slice(0, -1)
  return `${start}#${createHash('sha256').update(text).digest('hex')}`
}

test('a binary key of any length has the documented stored form', async (t) => {
  const lengths = fc.oneof(fc.nat(600), fc.constantFrom(8_190, 8_191, 8_192, 20_000))
  const isDocumented = (pattern: Uint8Array, length: number): boolean => {
    const bytes = Buffer.concat([Buffer.alloc(length, pattern), Buffer.of(0xff)])
    const key = new Key('default', bytes, 0, bytes.length)
    return Buffer.from(key.bytes.subarray(key.from, key.to)).toString() === documentedFormOf(bytes)
  }
  await holds(t, 'any bytes', fc.property(fc.uint8Array({ minLength: 1 }), lengths, isDocumented), 200)
})
