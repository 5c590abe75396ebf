/** Parses the format strings of the `struct` library, such as `>!4 i2 d c0`. The sizes are those of x86-64. */
import { costs } from './costs.ts'
import type { Stack } from './stack.ts'

export interface Field {
  readonly letter: string
  /** The size in bytes. It is 0 for `s` and `c0`, whose size depends on the data. */
  readonly size: number
  readonly isBigEndian: boolean
  readonly alignment: number
}

const fixedSizes: Readonly<Record<string, number>> = {
  b: 1,
  B: 1,
  h: 2,
  H: 2,
  l: 8,
  L: 8,
  T: 8,
  f: 4,
  d: 8,
  x: 1,
  s: 0,
}
/** The letters that can be followed by a number, with its default. */
const defaultNumbers: Readonly<Record<string, number>> = { i: 4, I: 4, c: 1, '!': 8 }
const widestInteger = 32

/** Reads the format in a function's first argument, one field at a time. */
export class StructFormat {
  readonly #stack: Stack
  readonly #text: string
  #at = 0
  #isBigEndian = false
  #alignment = 1

  constructor(stack: Stack) {
    this.#stack = stack
    this.#text = stack.text(1)
  }

  /** Returns the next field, or undefined at the end. Like a C string, a format also ends at a zero byte. */
  next(): Field | undefined {
    for (;;) {
      const letter = this.#text[this.#at++] ?? '\0'
      if (letter === '\0') return undefined
      this.#stack.machine.spend(costs.value)
      if (letter === '<' || letter === '>') this.#isBigEndian = letter === '>'
      else if (letter === '!') this.#align(this.#number(letter))
      else if (letter !== ' ') return this.#field(letter)
    }
  }

  #align(alignment: number): void {
    if (alignment === 0 || (alignment & (alignment - 1)) !== 0)
      this.#stack.fail(`alignment ${alignment} is not a power of 2`)
    this.#alignment = alignment
  }

  #field(letter: string): Field {
    const size = fixedSizes[letter] ?? this.#number(letter)
    if (letter !== 'c' && size > widestInteger)
      this.#stack.fail(`integral size ${size} is larger than limit of ${widestInteger}`)
    const alignment = letter === 'c' || size === 0 ? 1 : Math.min(size, this.#alignment)
    return { letter, size, isBigEndian: this.#isBigEndian, alignment }
  }

  /** Consumes the number after a letter. */
  #number(letter: string): number {
    const fallback = defaultNumbers[letter] ?? this.#stack.failArgument(1, `invalid format option '${letter}'`)
    const from = this.#at
    while (isDigit(this.#text.charCodeAt(this.#at))) this.#at++
    this.#stack.machine.spend(2 * costs.scannedByte * (this.#at - from))
    const number = this.#at === from ? fallback : Number(this.#text.slice(from, this.#at))
    return number < 2 ** 31 ? number : this.#stack.fail('integral size overflow')
  }
}

/** Returns the number of bytes that are skipped before a field that would start at `offset`. */
export function paddingOf({ alignment }: Field, offset: number): number {
  const mask = alignment - 1
  return (alignment - (offset & mask)) & mask
}

function isDigit(code: number): boolean {
  return code >= 0x30 && code <= 0x39
}
