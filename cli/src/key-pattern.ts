/**
 * Glob patterns for keys, with the syntax of Redis `KEYS`: `*` matches any text, `?` one character, `[a-c]` and
 * `[^a-c]` one character in or outside a set, and a backslash makes the next character literal.
 *
 * A key above 512 bytes is listed as its start and a hash. A pattern is compared only with that start, never with the
 * hash, and so cannot judge some of these keys.
 */
import { plural } from './output/format.ts'

/** The length of the start that a shortened key keeps, as in the SDK's long-key.ts, which browsers cannot import. */
const keptBytes = 447
/** The start ends with a whole character, so it can be up to three bytes shorter. */
const keptBytesMin = keptBytes - 3
const hashSuffix = /#[0-9a-f]{64}$/
const encoder = new TextEncoder()

/** `unknown` means that the answer depends on the part of a long key that is not stored. */
export type KeyVerdict = 'match' | 'mismatch' | 'unknown'

/** One element of a pattern: `*`, or a test for a single character. `literal` is set if only that character passes. */
type Element = '*' | { readonly literal?: string; readonly accepts: (character: string) => boolean }

export class KeyPattern {
  /** The text with which every matching key starts. */
  readonly prefix: string
  /** Whether the pattern has no wildcard, and therefore matches only one key. */
  readonly isLiteral: boolean
  readonly #elements: readonly Element[]

  constructor(pattern: string) {
    this.#elements = [...pattern.matchAll(/\[(\^?)((?:\\.|[^\]\\])+)\]|\\?(.)/gsu)].map(elementOf)
    const literals = this.#elements.map((element) => (element === '*' ? undefined : element.literal))
    this.isLiteral = !literals.includes(undefined)
    this.prefix = (this.isLiteral ? literals : literals.slice(0, literals.indexOf(undefined))).join('')
  }

  /** The prefix by which nodes can filter, so that fewer keys are transferred. It also selects shortened keys. */
  get storedPrefix(): string {
    return keptStartOf(this.prefix)
  }

  /** Judges a key as the nodes list it. The whole shortened name, as pasted from a listing, names its key. */
  judge(listed: string): KeyVerdict {
    const start = shortenedStartIn(listed)
    if (start === undefined) return this.matches(listed) ? 'match' : 'mismatch'
    const elements = this.#elements
    const isNamed = listed === this.prefix && this.matches(listed)
    if (isNamed || (elements.at(-1) === '*' && this.matches(start))) return 'match'
    // The rest of the key can satisfy all that follows the first `*`, but only the start can satisfy what precedes it.
    const characters = [...start]
    const star = elements.indexOf('*')
    if (star < 0 && elements.length <= characters.length) return 'mismatch'
    const head = elements.slice(0, star < 0 ? characters.length : Math.min(star, characters.length))
    return head.every((element, at) => element !== '*' && element.accepts(characters[at] as string))
      ? 'unknown'
      : 'mismatch'
  }

  /**
   * Returns whether the whole key matches. After a mismatch it backtracks only to the latest `*`, so unlike a regular
   * expression it stays fast with many wildcards.
   */
  matches(key: string): boolean {
    const elements = this.#elements
    const characters = [...key]
    let [next, at] = [0, 0]
    let star: { readonly next: number; at: number } | undefined
    while (at < characters.length) {
      const element = elements[next++]
      if (element === '*') star = { next, at }
      else if (element?.accepts(characters[at] as string)) at++
      else if (star === undefined) return false
      else [next, at] = [star.next, ++star.at]
    }
    return elements.slice(next).every((element) => element === '*')
  }
}

/** Returns the pattern for all keys that start with a literal text. */
export function patternOfPrefix(prefix: string): string {
  return `${prefix.replace(/[*?[\\]/g, '\\$&')}*`
}

/** Says that some keys were left out, because the verdict on them is `unknown`. */
export function skippedText(count: number): string {
  return `${plural(count, 'key')} of over 512 bytes could not be compared and ${count === 1 ? 'was' : 'were'} skipped, because only the first ${keptBytes} bytes of such a key are stored`
}

/** Returns as much of a text as a shortened key keeps. */
export function keptStartOf(text: string): string {
  return text.slice(0, encoder.encodeInto(text, new Uint8Array(keptBytes)).read)
}

/** Returns whether nodes would compare a part of a prefix with the `#` and the hash of a shortened key. */
export function reachesHash(prefix: string): boolean {
  const bytes = encoder.encode(prefix)
  return bytes.length > keptBytes || bytes.includes('#'.charCodeAt(0), keptBytesMin)
}

/** Returns the true start of a shortened key, or undefined for any other key. */
export function shortenedStartIn(listed: string): string | undefined {
  const start = listed.replace(hashSuffix, '')
  if (start === listed) return undefined
  const bytes = encoder.encode(start).length
  return bytes <= keptBytes && bytes >= keptBytesMin ? start : undefined
}

/** Returns the warning for a `--prefix` that no key has, if it looks like a pattern, and otherwise undefined. */
export function unmatchedPrefixWarning(prefix = ''): string | undefined {
  const pattern = new KeyPattern(prefix)
  if (pattern.isLiteral) return undefined
  const cure =
    pattern.prefix !== '' && prefix === `${pattern.prefix}*` ? `; did you mean ${JSON.stringify(pattern.prefix)}?` : ''
  return `no key starts with ${JSON.stringify(prefix)}: --prefix is literal text, not a pattern${cure}`
}

function elementOf([text, negation, set, literal]: RegExpMatchArray): Element {
  if (text === '*') return '*'
  if (text === '?') return { accepts: () => true }
  if (set === undefined) return { literal: literal as string, accepts: (character) => character === literal }
  const ranges = [...set.matchAll(/\\?(.)(?:-\\?(.))?/gsu)].map(([, from = '', to = from]) =>
    [codeOf(from), codeOf(to)].sort((a, b) => a - b),
  )
  const isInSet = (code: number) => ranges.some(([low = 0, high = 0]) => code >= low && code <= high)
  return { accepts: (character) => isInSet(codeOf(character)) !== (negation === '^') }
}

function codeOf(character: string): number {
  return character.codePointAt(0) as number
}
