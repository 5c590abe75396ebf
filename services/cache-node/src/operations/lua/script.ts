/** A script's source with its SHA-1 digest and the flags of its shebang line, such as `#!lua flags=no-writes`. */
import { createHash } from 'node:crypto'
import { CommandError } from '../wire/errors.ts'
import { latin1Of } from '../wire/request.ts'
import { scriptBytesMax } from './limits.ts'

export interface Script {
  /** The SHA-1 digest of the source, in lowercase hexadecimal. */
  readonly sha: string
  readonly source: Uint8Array
  /** Whether the script has the flag `no-writes`. */
  readonly isReadOnly: boolean
  readonly hasShebang: boolean
}

const knownFlags = new Set(['no-writes', 'allow-oom', 'allow-stale', 'no-cluster', 'allow-cross-slot-keys'])
const newline = 0x0a

/** Returns the script with this source, which must not change afterwards. It does not check the Lua syntax. */
export function scriptOf(source: Uint8Array): Script {
  if (source.length > scriptBytesMax) {
    throw new CommandError(
      `ERR Script of ${source.length} bytes exceeds the size limit (scriptBytesMax, ${scriptBytesMax} bytes). ` +
        'Pass data as arguments.',
      'script:limit',
    )
  }
  const hasShebang = source[0] === 0x23 && source[1] === 0x21
  return { sha: sha1Of(source), source, hasShebang, isReadOnly: hasShebang && flagsOf(source).includes('no-writes') }
}

export function sha1Of(bytes: Uint8Array): string {
  return createHash('sha1').update(bytes).digest('hex')
}

/** Returns a script's source without its shebang. The line break stays, so that errors have the right line numbers. */
export function codeOf({ source, hasShebang }: Script): Uint8Array {
  return hasShebang ? source.subarray(source.indexOf(newline)) : source
}

function flagsOf(source: Uint8Array): string[] {
  const end = source.indexOf(newline)
  if (end < 0) throw new CommandError('ERR Invalid script shebang')
  const [engine = '', ...options] = latin1Of(source.subarray(0, end)).trim().split(/\s+/)
  if (engine !== '#!lua') throw invalid('Unexpected engine in script shebang', engine)
  return options.flatMap((option) => {
    if (!option.startsWith('flags=')) throw invalid('Unknown lua shebang option', option)
    const flags = option === 'flags=' ? [] : option.slice('flags='.length).split(',')
    for (const flag of flags) if (!knownFlags.has(flag)) throw invalid('Unexpected flag in script shebang', flag)
    return flags
  })
}

function invalid(problem: string, word: string): CommandError {
  return new CommandError(`ERR ${problem}: ${word.slice(0, 128)}`)
}
