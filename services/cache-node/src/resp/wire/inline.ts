/** Parses inline commands, which are lines of words as a person types them: `SET greeting "hello\n"`. */
import { latin1Of, Request } from '../../operations/wire/request.ts'
import { HttpRequestError, ProtocolError } from './errors.ts'

/**
 * Matches an HTTP request line or a Host header, to detect a web page that makes a browser send commands to this port.
 * Browsers send these lines before any text that the page controls.
 */
const httpLine = /^(?:[a-z-]+ (?:\/|\*|https?:)\S* HTTP\/\d|host:)/i
const spaces = /[ \t\n\v\f\r]*/y
/**
 * Matches one argument: unquoted text, optionally followed by text in double or single quotes. A space or the end of
 * the line must follow.
 */
const word = /([^ \t\n\r"']*)(?:"((?:\\.|[^"\\])*)"|'((?:\\'|\\(?!')|[^'\\])*)')?(?=[ \t\n\v\f\r]|$)/sy
const escapes: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' }

/** Splits a line into arguments. Throws a ProtocolError for unbalanced quotes, and an HttpRequestError for HTTP. */
export function parseInline(bytes: Uint8Array): Request {
  const line = latin1Of(bytes)
  if (httpLine.test(line)) throw new HttpRequestError()
  const offsets: number[] = []
  let words = ''
  for (let at = afterSpaces(line, 0); at < line.length; at = afterSpaces(line, word.lastIndex)) {
    word.lastIndex = at
    const [whole, bare, doubleQuoted = '', singleQuoted = ''] = word.exec(line) ?? []
    if (whole === undefined) throw new ProtocolError('unbalanced quotes in request')
    offsets.push(words.length)
    words += bare + unescaped(doubleQuoted) + singleQuoted.replaceAll("\\'", "'")
    offsets.push(words.length)
  }
  return new Request(new Uint8Array(Buffer.from(words, 'latin1')), 0, offsets)
}

function afterSpaces(line: string, at: number): number {
  spaces.lastIndex = at
  spaces.test(line)
  return spaces.lastIndex
}

function unescaped(text: string): string {
  return text.replace(/\\(?:x([0-9a-fA-F]{2})|(.))/gs, (_all, hex: string | undefined, character: string) =>
    hex === undefined ? (escapes[character] ?? character) : String.fromCharCode(Number.parseInt(hex, 16)),
  )
}
