/** Gives commands the data on stdin. */
import { fstatSync } from 'node:fs'
import { RingholdError } from '@ringhold/sdk/protocol'

/** Returns stdin. Throws RINGHOLD_FILE_FAILED if it is a directory, which Node.js would present as empty input. */
export function readableStdin(): NodeJS.ReadStream {
  if (fstatSync(0).isDirectory())
    throw new RingholdError('RINGHOLD_FILE_FAILED', { detail: 'could not read stdin: it is a directory' })
  return process.stdin
}
