/**
 * Redis' glob patterns, which match bytes: `*`, `?`, `[abc]`, `[^a-c]` and `\` to escape. Matching takes at most the
 * square of the key's length, whatever the pattern.
 */
import { defaultLimits, digestChars } from '@ringhold/sdk/internal/protocol'

const [star, question, open, close, backslash, caret, dash] = [...'*?[]\\^-'].map((sign) => sign.charCodeAt(0))

/** One element of a pattern: any run of bytes, one given byte, or a table of the bytes that match. */
type Element = 'run' | number | Uint8Array

const anyByte = new Uint8Array(256).fill(1)
/** Parsing yields after about this many bytes of a pattern. */
const bytesPerYield = 4_096

export class Glob {
  /** The pattern's literal ASCII prefix. Every matching key starts with it, so it can narrow a scan. */
  readonly prefix: string = ''
  /** The number of comparisons that all calls of `matches` have made. */
  steps = 0
  readonly #elements: readonly Element[]
  readonly #matchesEmpty: boolean

  static *parse(pattern: Uint8Array, longestKeyBytes: number = defaultLimits.keyBytesMax): Generator<undefined, Glob> {
    const elements: Element[] = []
    // Stop parsing once the pattern needs more bytes than the longest key has, because no key can match it.
    for (let at = 0; at < pattern.length && elements.length <= 2 * longestKeyBytes + 2; at++) {
      const byte = pattern[at] as number
      if (byte === open) at = yield* addClass(elements, pattern, at + 1)
      else if (byte === question) elements.push(anyByte)
      else if (byte === backslash && at + 1 < pattern.length) elements.push(pattern[++at] as number)
      else if (byte !== star) elements.push(byte)
      else if (elements.at(-1) !== 'run') elements.push('run')
      if ((at + 1) % bytesPerYield === 0) yield
    }
    return new Glob(elements, pattern.length === 0 || (pattern.length === 1 && pattern[0] === star))
  }

  private constructor(elements: readonly Element[], matchesEmpty: boolean) {
    this.#elements = elements
    this.#matchesEmpty = matchesEmpty
    for (const element of elements.slice(0, defaultLimits.keyBytesMax - digestChars)) {
      if (typeof element !== 'number' || element >= 0x80) break
      this.prefix += String.fromCharCode(element)
    }
  }

  /** Returns the longest run of given bytes after the prefix, as a binary string. Every matching key contains it. */
  longestLiteral(): string {
    let [longest, run] = [[] as number[], [] as number[]]
    for (const element of this.#elements.slice(this.prefix.length)) {
      if (typeof element !== 'number') run = []
      else if (run.push(element) > longest.length) longest = run
    }
    return String.fromCharCode(...longest)
  }

  /** Returns whether a key matches. It gives up, and returns false, once `steps` exceeds `stepsMax`. */
  matches(key: Uint8Array, stepsMax: number = Number.POSITIVE_INFINITY): boolean {
    if (key.length === 0) return this.#matchesEmpty
    const elements = this.#elements
    let next = 0
    /** The backtracking point: the pattern index after the last `*`, and the key offset where its match ends. */
    let afterRun = -1
    let runEnd = 0
    for (let at = 0; at < key.length;) {
      if (++this.steps > stepsMax) return false
      const element = elements[next++]
      const byte = key[at] as number
      if (element === 'run') {
        if (next === elements.length) return true
        afterRun = next
        runEnd = at
      } else if (element === byte || (typeof element === 'object' && element[byte] === 1)) at++
      else if (afterRun < 0) return false
      else {
        next = afterRun
        at = ++runEnd
      }
    }
    return next === elements.length || (next === elements.length - 1 && elements[next] === 'run')
  }
}

/** Adds the class that starts at `from`, and returns the offset of its `]`. An unclosed class ends with the pattern. */
function* addClass(elements: Element[], pattern: Uint8Array, from: number): Generator<undefined, number> {
  const isNegated = pattern[from] === caret
  const listed = isNegated ? 0 : 1
  const table = new Uint8Array(256).fill(1 - listed)
  let at = isNegated ? from + 1 : from
  for (; at < pattern.length && pattern[at] !== close; at++) {
    const byte = pattern[at] as number
    const start = at
    if (byte === backslash && at + 1 < pattern.length) table[pattern[++at] as number] = listed
    else if (pattern[at + 1] === dash && at + 2 < pattern.length) {
      at += 2
      const other = pattern[at] as number
      table.fill(listed, Math.min(byte, other), Math.max(byte, other) + 1)
    } else table[byte] = listed
    if (at % bytesPerYield <= at - start) yield
  }
  elements.push(table)
  return at
}
