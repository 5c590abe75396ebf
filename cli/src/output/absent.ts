import { RingholdError } from '@ringhold/sdk/protocol'
import { exitCodes } from '../exit-code.ts'
import { errorLine, type Report } from './report.ts'

/** Returns the report for a key that was not found: an error line on stderr and exit code 3. */
export function absentReport(document: { readonly cache: string; readonly key: string }): Report {
  const { cache, key } = document
  const absent = new RingholdError('RINGHOLD_KEY_NOT_FOUND', {
    detail: `key ${JSON.stringify(key)} was not found in cache "${cache}"`,
  })
  return { document, note: errorLine(absent).trimEnd(), exitCode: exitCodes.keyNotFound }
}
