/** The error for an invalid option or argument. */

import { RingholdError } from './errors.ts'

export function badOption(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_OPTION', { detail })
}

/** Shows a value that was given in place of a number. A string or a bigint would otherwise look like a valid one. */
export function shown(value: unknown): string {
  if (typeof value === 'string') return `the string ${JSON.stringify(value.slice(0, 80))}`
  return typeof value === 'bigint' ? `the bigint ${value}` : String(value)
}
