/**
 * Test values that identify the write that created them, so that the model does not have to store their bytes. A value
 * starts with the header line `CACHE/KEY ID LENGTH`. The rest is a slice of a fixed random buffer, at an offset derived
 * from the header.
 */
import type { SoakViolation } from './model.ts'
import { Random } from './random.ts'

export const valueBytesMax = 8 * 2 ** 20
const offsets = 65_521
const headerBytesMax = 128

const random = new Random(0)
const noise = Buffer.from(new Uint32Array((valueBytesMax + 2 ** 16) / 4).map(() => random.below(2 ** 32)).buffer)

/**
 * Returns the test value for write number `id` to `path` (`CACHE/KEY`). The value is `bytes` long, but never shorter
 * than its header.
 */
export function encodeValue(path: string, id: number, bytes: number): Buffer {
  const header = `${path} ${id} ${bytes}\n`
  const value = Buffer.allocUnsafe(Math.max(bytes, header.length))
  value.write(header, 'latin1')
  noise.copy(value, header.length, offsetOf(header))
  return value
}

/**
 * Verifies every byte of a value, and returns the id of the write that created it. Returns a violation if the value is
 * corrupt or was written to a key other than `path`.
 */
export function decodeValue(path: string, value: unknown): number | SoakViolation {
  if (!(value instanceof Uint8Array)) return { kind: 'corrupt', message: `expected bytes, got ${typeof value}` }
  const bytes = Buffer.isBuffer(value) ? value : Buffer.from(value.buffer, value.byteOffset, value.length)
  const header = bytes.toString('latin1', 0, Math.min(bytes.indexOf(10) + 1, headerBytesMax))
  const [owner, id, length] = header.split(' ')
  const offset = offsetOf(header)
  const isIntact =
    bytes.length === Math.max(Number(length), header.length) &&
    bytes.compare(noise, offset, offset + bytes.length - header.length, header.length) === 0
  if (!isIntact) {
    const beginning = JSON.stringify(bytes.toString('latin1', 0, 48))
    return { kind: 'corrupt', message: `no client wrote these ${bytes.length} bytes, which begin with ${beginning}` }
  }
  return owner === path ? Number(id) : { kind: 'foreign', message: `the value was written to ${owner}` }
}

function offsetOf(header: string): number {
  let hash = 0
  for (let index = 0; index < header.length; index++) hash = (hash * 31 + header.charCodeAt(index)) % offsets
  return hash
}
