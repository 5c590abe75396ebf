/** The rules that keep a client whose user has asked for TLS from sending anything in plaintext. */
import { badOption } from '../protocol/bad-option.ts'

/**
 * Where a client's TLS settings come from: the option `tls`, the RINGHOLD_TLS_* variables, or those variables together
 * with RINGHOLD_TLS_OPTIONAL. Only the last allows http addresses.
 */
export type TlsOrigin = 'option' | 'variables' | 'optional'

/** The internal option with which `fromEnv` and the CLI give a client its `TlsOrigin`. */
export const tlsOriginOption: unique symbol = Symbol.for('ringhold.tls-origin')

/** Throws RINGHOLD_BAD_OPTION if one of the addresses that the user has given in `source` is an http URL. */
export function refusePlaintext(urls: readonly string[], source: string, origin: TlsOrigin): void {
  const url = urls.find((each) => /^http:/i.test(each))
  if (url === undefined || origin === 'optional') return
  const [settings, otherwise] =
    origin === 'option'
      ? ['`tls` is set', 'leave out `tls`']
      : ['the RINGHOLD_TLS_ variables are set', 'unset them, or set RINGHOLD_TLS_OPTIONAL=1 to allow plaintext']
  throw badOption(
    `${settings}, but ${source} has the address ${url}, which is not encrypted; use https://, or ${otherwise}`,
  )
}

/** Returns whether a client with these seeds must use https for every node. */
export function isHttpsOnly(seeds: readonly string[]): boolean {
  return seeds.every((url) => url.startsWith('https:'))
}

/** Returns the https URL with the same host, port and path. A node with optional TLS serves both on one port. */
export function httpsUrlOf(address: string): string {
  const url = URL.canParse(address) ? new URL(address) : undefined
  if (url?.protocol !== 'http:') return address
  return new URL(`https://${url.hostname}:${url.port || 80}`).origin + url.pathname.replace(/\/+$/, '')
}
