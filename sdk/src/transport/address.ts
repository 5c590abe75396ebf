/** Validates and normalizes the URLs at which a client reaches nodes. */

import { normalizedUrlOf, withoutCredentials } from '../protocol/addresses.ts'
import { badOption } from '../protocol/bad-option.ts'

/**
 * Maps the address that a node advertises to the URL at which this process can reach it, for example through NAT or a
 * port forward. It is either an object keyed by node name or advertised URL, or a function.
 */
export type AddressMap =
  | Readonly<Record<string, string | undefined>>
  | ((node: { readonly name: string; readonly url: string }) => string | undefined)

/**
 * Returns the normalized form of a node's URL, to which the path of a route can be appended. Throws
 * `RINGHOLD_BAD_OPTION` unless the URL consists of only an HTTP(S) scheme, a host, a port and a path prefix.
 */
export function baseUrlOf(address: unknown, option: string): string {
  const url = typeof address === 'string' ? normalizedUrlOf(address) : undefined
  if (url !== undefined) return url
  const found =
    typeof address === 'string' ? JSON.stringify(withoutCredentials(address)) : `a value of type ${typeof address}`
  throw badOption(`\`${option}\` must be a URL like http://127.0.0.1:7001, with no query or credentials, not ${found}`)
}
