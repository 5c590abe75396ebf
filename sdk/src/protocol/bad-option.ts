/** The error for an invalid option or argument. */

import { RingholdError } from './errors.ts'

export function badOption(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_OPTION', { detail })
}
