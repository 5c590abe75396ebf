/**
 * An address map derives a node's URL from its name, for clients that cannot reach the URL that the node advertises.
 * For the containers in docker-compose.yml, the template is `http://{name}:7001`.
 */
import { RingholdError } from '@ringhold/sdk/protocol'

const place = '{name}'

/** Returns the URL at which the node with the given name can be reached. */
export type AddressMap = (name: string) => string

/**
 * Parses a URL template that contains `{name}`. Throws RINGHOLD_BAD_OPTION, naming the flag or variable `source`, if it
 * is invalid.
 */
export function parseAddressMap(text: string, source: string): AddressMap {
  const addressOf = (name: string) => text.replace(/\/$/, '').replaceAll(place, () => name)
  const example = addressOf('node')
  const isOrigin = URL.canParse(example) && /^https?:$/.test(new URL(example).protocol) && !/\/\/.*[/?#@]/.test(example)
  if (isOrigin && text.includes(place)) return addressOf
  throw new RingholdError('RINGHOLD_BAD_OPTION', {
    detail: `invalid ${source} ${JSON.stringify(text)}: expected an http(s) URL without a path that contains ${place}, such as http://${place}:7001`,
  })
}
