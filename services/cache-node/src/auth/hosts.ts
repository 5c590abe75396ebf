/**
 * Under which names a node serves. A web page can have its own name lead to 127.0.0.1 (DNS rebinding), and the browser then
 * lets it talk to a node there: only `Host` and `Origin` tell.
 */
import { isIP } from 'node:net'

/** Names that the public DNS gives to nobody (RFC 6761, RFC 6762, ICANN on .internal): those of containers and clusters are such. */
const privateDomain = /(^[^.]+|\.(localhost|local|internal))$/

/** nameIn takes the port off a Host, and what does not matter to a name. */
function nameIn(host: string): string {
  return host
    .toLowerCase()
    .replace(/:\d*$/, '')
    .replace(/^\[(.*)\]$/, '$1')
    .replace(/\.$/, '')
}

/** isServed tells whether a node serves under the name in a Host; `names` are those that were given to it, in lower case. */
export function isServed(host: string, names: ReadonlySet<string>): boolean {
  const name = nameIn(host)
  return isIP(name) !== 0 || privateDomain.test(name) || names.has(name)
}

/** isForeign tells whether an Origin is that of a page from elsewhere than the Host. */
export function isForeign(origin: string, host: string | undefined): boolean {
  return host === undefined || origin.replace(/^https?:\/\//, '') !== host.toLowerCase()
}
