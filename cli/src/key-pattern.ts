/**
 * Glob patterns for keys, with the syntax of Redis `KEYS`: `*` matches any text, `?` one character, `[a-c]` and
 * `[^a-c]` one character in or outside a set, and a backslash makes the next character literal.
 */

/** One element of a pattern: `*`, or a test for a single character. `literal` is set if only that character passes. */
type Element = '*' | { readonly literal?: string; readonly accepts: (character: string) => boolean }

export class KeyPattern {
  /** The text with which every matching key starts. Nodes filter by it, so that fewer keys are transferred. */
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
