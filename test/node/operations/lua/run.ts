/** Runs a script without a node. Unless a test says otherwise, every command replies 1. */
import { type Invocation, runScript } from '#node/operations/lua/runtime.js'
import { scriptOf } from '#node/operations/lua/script.js'
import type { Reply } from '#node/operations/wire/reply.js'
import { latin1Of } from '#node/operations/wire/request.js'

export function invocationOf(changes: Partial<Invocation> = {}): Invocation {
  return { keys: [], args: [], protocol: 2, work: { used: 0 }, call: () => 1, log: () => undefined, ...changes }
}

/** Returns a script's reply, with strings instead of bytes. */
export function run(source: string, changes: Partial<Invocation> = {}): Reply {
  return readable(runScript(scriptOf(Buffer.from(source, 'latin1')), invocationOf(changes)))
}

function readable(reply: Reply): Reply {
  if (Array.isArray(reply)) return reply.map(readable)
  return reply instanceof Uint8Array ? latin1Of(reply) : reply
}
