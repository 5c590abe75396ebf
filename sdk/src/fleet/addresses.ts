/** Addresses: which URLs a client takes, and where nodes are reached when what they advertise does not work from here. */
import { RingholdError } from '../protocol/index.ts'

/** AddressMap turns what a node advertises into the URL at which this process reaches it. */
export type AddressMap =
  | Readonly<Record<string, string | undefined>>
  | ((node: { readonly name: string; readonly url: string }) => string | undefined)

/** originOf returns the normal form of a node's URL. Throws RINGHOLD_BAD_OPTION unless it is scheme, host and port only. */
export function originOf(address: unknown, option: string): string {
  const url = typeof address === 'string' && URL.canParse(address) ? new URL(address) : undefined
  const isOfHttp = url?.protocol === 'http:' || url?.protocol === 'https:'
  // Compared whole, so that nothing is dropped quietly: a path, a query, a user name.
  if (url && isOfHttp && url.href === `${url.origin}/`) return url.origin
  // A password must not end up in a log.
  const shown = url && isOfHttp ? url.host + url.pathname : JSON.stringify(address)
  throw badOption(
    `\`${option}\` must be a URL like http://127.0.0.1:7001, with no path, query or credentials, not ${shown}`,
  )
}

export function badOption(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_OPTION', { detail })
}
