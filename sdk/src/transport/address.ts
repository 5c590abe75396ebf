/** Validates and normalizes the URLs at which a client reaches nodes. */

import { badOption } from '../protocol/bad-option.ts'

/**
 * Maps the address that a node advertises to the URL at which this process can reach it, for example through NAT or a
 * port forward. It is either an object keyed by node name or advertised URL, or a function.
 */
export type AddressMap =
  | Readonly<Record<string, string | undefined>>
  | ((node: { readonly name: string; readonly url: string }) => string | undefined)

/**
 * Returns the normalized form of a node's URL. Throws `RINGHOLD_BAD_OPTION` unless the URL consists of only an HTTP(S)
 * scheme, a host and a port.
 */
export function baseUrlOf(address: unknown, option: string): string {
  const url = typeof address === 'string' && URL.canParse(address) ? new URL(address) : undefined
  const isOfHttp = url?.protocol === 'http:' || url?.protocol === 'https:'
  // Compare the whole URL, so that a path, query or user name is rejected instead of silently dropped.
  if (url && isOfHttp && url.href === `${url.origin}/`) return url.origin
  // Leave the credentials out of the message, so that a password cannot end up in a log.
  const shown =
    url && isOfHttp ? url.host + url.pathname : JSON.stringify(address)?.replace(/^("[a-z+]+:\/\/|").*@/i, '$1')
  throw badOption(
    `\`${option}\` must be a URL like http://127.0.0.1:7001, with no path, query or credentials, not ${shown}`,
  )
}
