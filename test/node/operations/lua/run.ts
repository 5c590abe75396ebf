/** Runs a script without a node. Unless a test says otherwise, every command replies 1. */
import { type Invocation, runScript } from '#node/operations/lua/runtime.js'
import { scriptOf } from '#node/operations/lua/script.js'
import type { Reply } from '#node/operations/wire/reply.js'
import { latin1Of, Request } from '#node/operations/wire/request.js'
import { firstKeyAt } from '#node/operations/wire/script-call.js'

interface Changes extends Partial<Invocation> {
  readonly keys?: readonly Uint8Array[]
  readonly args?: readonly Uint8Array[]
}

export function invocationOf({ keys = [], args = [], ...changes }: Changes = {}): Invocation {
  const words = [...keys, ...args]
  // The runtime does not read the command's name, the script or the number of keys.
  const offsets = [0, 0, 0, 0, 0, 0]
  for (const { length } of words) offsets.push(offsets.at(-1) as number, (offsets.at(-1) as number) + length)
  const request = new Request(Buffer.concat(words), 0, offsets)
  const keysEnd = firstKeyAt + keys.length
  return { request, keysEnd, protocol: 2, work: { used: 0 }, call: () => 1, log: () => undefined, ...changes }
}

/** Returns a script's reply, with strings instead of bytes. */
export function run(source: string, changes: Changes = {}): Reply {
  return readable(runScript(scriptOf(Buffer.from(source, 'latin1')), invocationOf(changes)))
}

function readable(reply: Reply): Reply {
  if (Array.isArray(reply)) return reply.map(readable)
  return reply instanceof Uint8Array ? latin1Of(reply) : reply
}
