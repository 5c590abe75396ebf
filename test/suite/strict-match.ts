/**
 * Makes `t.match` stricter, and with it `t.rejects`, `t.throws` and `t.resolveMatch`. By itself, tap accepts any string
 * that contains the expected one, so that "no" matches "unknown", and any array where the pattern has an empty one.
 *
 * - A field without white space, such as a code, a state or a name, must equal the expected string.
 * - Any other text must contain the expected string as whole words, and not directly after "not".
 * - An empty array, set or map matches only an empty one.
 *
 * A regular expression still matches any part of a string. `t.notMatch` is unchanged, because these rules would weaken it.
 */
import { Assertions } from '@tapjs/asserts'

interface Mismatch {
  readonly path: string
  readonly found: unknown
  readonly wanted: unknown
}

const { match } = Assertions.prototype

Assertions.prototype.match = function (this: Assertions, found, wanted, ...rest) {
  const mismatch = mismatchOf(found, wanted)
  if (mismatch === undefined) return match.call(this, found, wanted, ...rest)
  const label = `value${mismatch.path}, which matches only in part (see test/suite/strict-match.ts)`
  return this.strictSame({ [label]: mismatch.found }, { [label]: mismatch.wanted }, ...rest)
}

/** Returns the first part of a value that tap would accept, but that breaks one of the rules above. */
function mismatchOf(found: unknown, wanted: unknown, path = '', parents: readonly object[] = []): Mismatch | undefined {
  if (found === wanted) return undefined
  const mismatch = { path, found, wanted }
  if (typeof found === 'string' && typeof wanted === 'string') {
    const isText = path === '' || /\s/.test(found)
    return !found.includes(wanted) || (isText && hasWords(found, wanted)) ? undefined : mismatch
  }
  if (!isContainer(found) || !isContainer(wanted) || parents.includes(wanted)) return undefined
  if (isEmpty(wanted)) return isEmpty(found) ? undefined : mismatch
  for (const [key, part] of wanted instanceof Map ? wanted : Object.entries(wanted)) {
    const value = found instanceof Map && wanted instanceof Map ? found.get(key) : Reflect.get(found, key)
    const inner = mismatchOf(value, part, `${path}.${key}`, [...parents, wanted])
    if (inner !== undefined) return inner
  }
  return undefined
}

/** Returns whether a text contains the words. A hyphen or a decimal point does not end a word. */
function hasWords(text: string, words: string): boolean {
  const start = /^\w/.test(words) ? String.raw`(?<!\w|\w-|\bnot |\d\.(?=\d))` : ''
  const end = /\w$/.test(words) ? String.raw`(?!\w|-\w|(?<=\d)\.\d)` : ''
  return new RegExp(start + words.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&') + end).test(text)
}

function isContainer(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !ArrayBuffer.isView(value)
}

function isEmpty(value: object): boolean {
  return Array.isArray(value) ? value.length === 0 : (value instanceof Set || value instanceof Map) && value.size === 0
}
