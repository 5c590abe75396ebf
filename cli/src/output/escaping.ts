/**
 * Keeps control characters and bidirectional overrides out of the CLI's output. Keys, values, arguments and files can
 * contain them, and a terminal would execute them or reorder the text around them.
 *
 * Commands get their output streams through `escaping`, so they do not have to escape anything themselves:
 *
 *      written as      to a terminal                             to a pipe or a file
 *      a string        escaped, except for line feeds            the same
 *      bytes           escaped, except for line breaks and tabs  unchanged
 *
 * A character is escaped as `\u001b`. That form is also valid in a JSON string, so JSON output keeps its meaning.
 */
import { randomUUID } from 'node:crypto'
import type { Writable } from 'node:stream'

/**
 * A marker before each of the CLI's own control characters, which exempts it from escaping. It is random, so that no
 * input can contain it.
 */
const trustMark = randomUUID()
const unsafe = String.raw`[\p{Cc}\p{Bidi_Control}\u2028\u2029]`
const unsafeInText = new RegExp(String.raw`${trustMark}(.)|(?!\n)${unsafe}`, 'gsu')
const unsafeInValue = new RegExp(String.raw`(?!\t|\r?\n)${unsafe}`, 'gu')

const originals = new WeakMap<Writable, Writable>()

/** Returns a view of a stream whose `write` method escapes control characters. */
export function escaping(stream: Writable): Writable {
  const write = (chunk: string | Uint8Array, ...rest: []) => {
    if (typeof chunk === 'string') return stream.write(escapedText(chunk), ...rest)
    return stream.write(isTerminal(stream) ? escapedValue(chunk) : chunk, ...rest)
  }
  const view = new Proxy(stream, {
    get: (target, name) => {
      const member = name === 'write' ? write : Reflect.get(target, name)
      return typeof member === 'function' ? member.bind(target) : member
    },
  })
  originals.set(view, stream)
  return view
}

/**
 * Returns the raw stream that `escaping` has wrapped. It is for libraries that move the cursor and print no user input.
 */
export function unescaped(stream: Writable): Writable {
  return originals.get(stream) ?? stream
}

/** Marks one of the CLI's own control sequences, such as a colour code, so that the output streams let it pass. */
export function trusted(sequence: string): string {
  return sequence.replace(/\p{Cc}/gu, `${trustMark}$&`)
}

/** Returns text as it is printed: trusted control characters and line feeds are kept, and all others are escaped. */
export function escapedText(text: string): string {
  return text.replace(unsafeInText, (character, kept?: string) => kept ?? unicodeEscapeOf(character))
}

/** Returns a stored value as it is shown on a terminal. Bytes that are not UTF-8 become replacement characters. */
export function escapedValue(value: Uint8Array): Buffer {
  return Buffer.from(Buffer.from(value).toString().replace(unsafeInValue, unicodeEscapeOf))
}

/** Returns the `\uXXXX` escape sequence of a character, or two of them for a character beyond U+FFFF. */
export function unicodeEscapeOf(character: string): string {
  return character.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

export function isTerminal(stream: Writable): boolean {
  return 'isTTY' in stream && stream.isTTY === true
}
