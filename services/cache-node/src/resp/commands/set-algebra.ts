/**
 * `SINTER`, `SUNION` and `SDIFF`. The keys have different owners, so the client's node reads them one after another, and
 * merges each set into the result. Like `MGET`, these commands are atomic for each key, but not as a whole.
 */
import { setImmediate as nextIteration } from 'node:timers/promises'
import {
  freshOf,
  type Hit,
  hashItemEnd,
  hashItemHeadBytes as headBytes,
  type Miss,
} from '@ringhold/sdk/internal/protocol'
import { valueBytesMaxOf } from '../../config/caches.ts'
import { sliceMs } from '../../net/time-slice.ts'
import { merged, setIn } from '../../operations/types/set-algebra.ts'
import { Raw } from '../../operations/wire/reply.ts'
import { latin1Of } from '../../operations/wire/request.ts'
import type { Key } from '../execution/key.ts'
import type { Barrier, Sequence } from '../execution/steps.ts'
import { BuiltReply, chunkBytes } from './built-reply.ts'
import type { Call } from './command.ts'
import { outcomeOnKey } from './group-access.ts'

export function combineSets(call: Call): Sequence {
  const { command, client, request } = call
  const { backend, protocol } = client
  const reply = new BuiltReply(client, 'combine fewer sets')
  return reply.steps(async (step) => {
    let result: Uint8Array = new Uint8Array(0)
    let sliceEndsAt = backend.now() + sliceMs
    for (let index = 1; index < request.count; index++) {
      // The size of the next set is unknown until it has been read. The merge copies both.
      await reply.reserve(2 * (result.length + valueBytesMaxOf(backend.caches, call.cache)))
      const next = await read(step, call.key(index))
      result = index === 1 ? next : merged(command, result, next)
      if (backend.now() < sliceEndsAt) continue
      await nextIteration()
      sliceEndsAt = backend.now() + sliceMs
    }
    return new Raw(`${protocol === 3 ? '~' : '*'}${addMembers(reply, result)}\r\n`)
  })
}

/** Returns the stored bytes of a set, which are empty for a missing key. */
async function read(step: Barrier, key: Key): Promise<Uint8Array> {
  const found = freshOf((await outcomeOnKey(step, key, key.command('get'))) as Hit | Miss)
  return setIn(found.type === 'miss' ? undefined : found)
}

/** Adds the members of a stored set to a reply, and returns their number. */
function addMembers(reply: BuiltReply, set: Uint8Array): number {
  let [count, text] = [0, '']
  for (let at = 0; at < set.length; count++) {
    const member = set.subarray(at + headBytes, hashItemEnd(set, at))
    at += headBytes + member.length
    text += `$${member.length}\r\n${latin1Of(member)}\r\n`
    if (text.length < chunkBytes && at < set.length) continue
    reply.add(text)
    text = ''
  }
  return count
}
