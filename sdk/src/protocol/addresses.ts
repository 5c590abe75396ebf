/** Reads the addresses and settings that users give to the client, the CLI and the node, and quotes them safely. */
import { badOption } from './bad-option.ts'

/**
 * Returns an address without the parts that can hold a password or an access token, so that it can appear in a message.
 * The text need not be a valid URL.
 */
export function withoutCredentials(address: string): string {
  const [scheme = ''] = /^[a-z][a-z\d+.-]*:\/\//i.exec(address) ?? []
  const rest = address.slice(scheme.length)
  const userEnd = rest.lastIndexOf('@')
  const parameters = /[?#;=]/.exec(rest)?.index ?? rest.length
  // If a separator precedes the last `@`, either of them may be a character of the secret.
  if (parameters < userEnd) return `${scheme}***`
  const place = rest.slice(userEnd + 1, parameters + 1).replace(/rh_[\w-]{20,}/g, '***')
  return `${scheme}${userEnd < 0 ? '' : '***@'}${place}${parameters < rest.length ? '***' : ''}`
}

/**
 * Returns an http(s) URL in its normalized form, with its path prefix and without a trailing slash. Returns undefined
 * for any other text, and for a URL with a query, a fragment or credentials.
 */
export function normalizedUrlOf(address: string): string | undefined {
  // Check the text, because a password with a slash in it can be parsed as a port and a path.
  if (!URL.canParse(address) || /[?#@]/.test(address)) return undefined
  const { protocol, origin, pathname } = new URL(address)
  return protocol === 'http:' || protocol === 'https:' ? origin + pathname.replace(/\/+$/, '') : undefined
}

const place = '{name}'

/**
 * Parses a URL template such as `http://{name}:7001`, and returns a function from a node's name to its URL. Throws
 * RINGHOLD_BAD_OPTION, naming the flag or variable `source`, if the template is invalid.
 */
export function parseAddressMap(text: string, source: string): (name: string) => string {
  const addressOf = (name: string) => text.replace(/\/+$/, '').replaceAll(place, () => name)
  if (text.includes(place) && normalizedUrlOf(addressOf('node')) !== undefined) return addressOf
  throw badOption(
    `invalid ${source} ${JSON.stringify(withoutCredentials(text))}: expected an http(s) URL that contains ${place} and has no query or credentials, such as http://${place}:7001`,
  )
}

/** Removes surrounding whitespace and one pair of quotes, which `docker --env-file` and `set` on Windows leave in. */
export function unquoted(text: string): string {
  return text
    .trim()
    .replace(/^(["'])(.*)\1$/s, '$2')
    .trim()
}

/** Parses 1, true, yes and on, or 0, false, no and off, in any letter case. Returns undefined for any other text. */
export function booleanOf(text = ''): boolean | undefined {
  if (/^(1|true|yes|on)$/i.test(text)) return true
  return /^(0|false|no|off)$/i.test(text) ? false : undefined
}
