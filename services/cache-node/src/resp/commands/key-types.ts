/** Selects the keys of one type for `SCAN … TYPE`. It runs `TYPE` at each key's coordinator, so no value is fetched. */
import type { Hit } from '@ringhold/sdk/internal/protocol'
import { decodeResult, encodeProgram } from '../../operations/wire/program.ts'
import { type Raw, status } from '../../operations/wire/reply.ts'
import { Request } from '../../operations/wire/request.ts'
import { outcomeOf } from '../execution/awaited.ts'
import { Key } from '../execution/key.ts'
import type { Barrier } from '../execution/steps.ts'

export const keyTypes = ['string', 'hash', 'set', 'zset'] as const
export type KeyType = (typeof keyTypes)[number]

const typeCommand = { request: new Request(new TextEncoder().encode('type'), 0, [0, 4]), from: 1, to: 1 }
/** An upper bound for the size of a `TYPE` reply. */
const replyBytes = 64

/** Returns the keys that are of the given type. It checks all of them concurrently. */
export async function keysOfType(
  step: Barrier,
  cache: string,
  keys: readonly Uint8Array[],
  type: KeyType,
): Promise<Uint8Array[]> {
  const program = encodeProgram(
    { replyBytesMax: replyBytes, valueBytesMax: replyBytes, defaultTtlMs: undefined, protocol: 2, cache },
    [typeCommand],
  )
  const hasType = async (bytes: Uint8Array): Promise<boolean> => {
    const key = new Key(cache, bytes, 0, bytes.length)
    key.token = step.host.backend.tokenOf(key)
    const command = key.command('get')
    command.operation = program
    command.valueBytesMax = replyBytes
    const [reply] = decodeResult(((await outcomeOf(step, command)) as Hit).value) as Raw[]
    return reply?.text === status(type).text
  }
  const results = await Promise.all(keys.map(hasType))
  return keys.filter((_, at) => results[at])
}
