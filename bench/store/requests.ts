/** The binary request format of the store's benchmarks: a 2-byte token followed by a 19-byte key. */

export const keyBytes = 19
export const valueBytes = 100
const headBytes = 2
const zero = 0x30

/** A request buffer that is reused for every request, like a stream's read buffer. */
export class Request {
  readonly bytes = Buffer.alloc(headBytes + keyBytes, 'key:000000000000000', 'latin1')

  /** The key as bytes. */
  readonly key = this.bytes.subarray(headBytes)

  constructor() {
    this.bytes.write('key:000000000000000', headBytes, 'latin1')
  }

  /** Overwrites the buffer with the key and token for the given key number. */
  setKey(number: number): void {
    let rest = number
    for (let at = headBytes + keyBytes - 1; at > headBytes + 10; at--) {
      const next = (rest / 10) | 0
      this.bytes[at] = zero + rest - next * 10
      rest = next
    }
    const token = Math.imul(number, 0x9e3779b1) >>> 18
    this.bytes[0] = token >>> 8
    this.bytes[1] = token & 0xff
  }

  get token(): number {
    return ((this.bytes[0] as number) << 8) | (this.bytes[1] as number)
  }
}
