/** `MEMORY USAGE`, which reports the size of an entry without reading its value. */
import { longKeyBytesMax, RingholdError } from '@ringhold/sdk/protocol'
import { tagsHeadBytes } from '../../store/content-types.ts'
import { headerBytes } from '../../store/memory/entry.ts'
import { Operating } from '../execution/operating.ts'
import { syntaxError } from '../wire/errors.ts'
import type { Arguments, Call, Command } from './command.ts'
import { memberCommandOf } from './group-access.ts'
import type { KeyState } from './key-state.ts'
import { withSubcommands } from './subcommands.ts'

const keyAt = 2
const summary = 'Returns the bytes that one copy of a key takes, with its header, tags and value.'

export const memoryCommand: Command = withSubcommands({ name: 'memory', summary: 'Reports the use of memory.' }, [
  { name: 'usage', arity: -3, access: 'get', summary, run: startUsage },
])

/**
 * The form in which `MEMORY USAGE` runs at the key's coordinator. The commands of an operation have neither a
 * subcommand nor their key, so its argument is the length of the stored key.
 */
export const usageOperation: Command = { name: 'memory', arity: 3, summary, isPeek: true, apply: usageOf }

function startUsage(call: Call): Operating {
  const { request, client } = call
  // The size is exact, so the number of samples is only validated.
  const hasSamples = request.count === 5 && request.is(3, 'samples') && call.integer(4) >= 0n
  if (request.count > 3 && !hasSamples) throw syntaxError()
  if (request.lengthOf(keyAt) > longKeyBytesMax) {
    const detail = `the key has ${request.lengthOf(keyAt)} bytes, but the limit is ${longKeyBytesMax}`
    throw new RingholdError('RINGHOLD_BAD_KEY', { detail })
  }
  const key = call.key(keyAt)
  const { name } = usageOperation
  const sent = memberCommandOf([name, ...(key.member === undefined ? ['', `${key.to - key.from}`] : [key.member])])
  const step = new Operating(key)
  step.add({ ...sent, effect: 'reads', protocol: client.protocol, total: undefined })
  return step
}

function usageOf({ entry }: KeyState, { request }: Arguments): number | null {
  if (entry === undefined) return null
  const header = entry.expiresAt === undefined ? headerBytes.plain : headerBytes.expiring
  const tags = entry.tags === undefined ? 0 : tagsHeadBytes + entry.tags.length
  // The store pads each entry to whole 32-bit words.
  return 4 * Math.ceil((header + Number(request.integer(2) ?? 0) + tags + entry.valueBytes) / 4)
}
