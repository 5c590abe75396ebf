/**
 * Reads the name of a site and its environment, with which its caches start. The name has no default and is no part of
 * the build, because one build runs in several environments, which must not share their data.
 */
import { unquoted } from '../protocol/addresses.ts'
import { badOption } from '../protocol/bad-option.ts'

export const cacheNameLengthMax = 64

/** Returns whether an environment variable is set. An empty one is not. */
export const hasVariable = (variable: string): boolean => textOf(variable) !== ''

/** Returns the name in a variable. Throws RINGHOLD_BAD_OPTION if it is missing or invalid. */
export function siteNameIn(variable: string, lengthMax = cacheNameLengthMax): string {
  const name = textOf(variable)
  if (name === '')
    throw badOption(`${variable} is not set; set it to a name for this site and environment, such as shop-staging`)
  if (/^[a-z0-9][a-z0-9_-]*$/.test(name) && name.length <= lengthMax) return name
  const rule = `must be 1 to ${lengthMax} lowercase letters, digits, "-" or "_", and start with a letter or digit`
  throw badOption(`${variable} ${rule}, not ${JSON.stringify(name)}`)
}

function textOf(variable: string): string {
  return unquoted(process.env[variable] ?? '')
}
