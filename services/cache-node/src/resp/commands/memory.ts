/** `MEMORY USAGE`, which reports the size of an entry without reading its value. */
import { longKeyBytesMax, RingholdError } from '@ringhold/sdk/internal/protocol'
import { usageOperation } from '../../operations/types/entry-operations.ts'
import { syntaxError } from '../../operations/wire/errors.ts'
import { Operating } from '../execution/operating.ts'
import type { Call, RedisCommand } from './command.ts'
import { memberCommandOf } from './group-access.ts'
import { withSubcommands } from './subcommands.ts'

const keyAt = 2
const summary = 'Returns the bytes that one copy of a key takes, with its header, tags and value.'

export const memoryCommand: RedisCommand = withSubcommands({ name: 'memory', summary: 'Reports the use of memory.' }, [
  { name: 'usage', arity: -3, access: 'get', summary, run: startUsage },
])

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
  step.add({ ...sent, effect: 'reads', protocol: client.protocol, sink: undefined })
  return step
}
