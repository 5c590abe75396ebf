/**
 * An address map derives a node's URL from its name, for clients that cannot reach the URL that the node advertises.
 * For the containers in docker-compose.yml, the template is `http://{name}:7001`.
 */
import { RingholdError } from '@ringhold/sdk/protocol'
import { withoutSecrets } from './seeds.ts'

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
  const isBase = URL.canParse(example) && /^https?:$/.test(new URL(example).protocol) && !/[?#@]/.test(example)
  if (isBase && text.includes(place)) return addressOf
  throw new RingholdError('RINGHOLD_BAD_OPTION', {
    detail: `invalid ${source} ${JSON.stringify(withoutSecrets(text))}: expected an http(s) URL that contains ${place} and has no query or credentials, such as http://${place}:7001`,
  })
}
