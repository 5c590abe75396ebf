/** The entry points of the Lua runtime. The process has one sandbox, which the first script creates. */
import type { Reply } from '../wire/reply.ts'
import type { Invocation, ScriptWork } from './invocation.ts'
import { Sandbox } from './sandbox.ts'
import type { Script } from './script.ts'

export type { Invocation, ScriptWork }

let sandbox: Sandbox | undefined

/** Compiles a script unless it is cached, and throws a CommandError if that fails. */
export function compileScript(script: Script, work: ScriptWork = { used: 0 }): void {
  sandbox ??= new Sandbox()
  sandbox.compile(script, work)
}

/**
 * Runs a script, and returns its reply. It throws a CommandError if the script raises an error or exceeds a limit, and
 * returns one if the script returns an error table. A nested reply is valid only until the next call into the runtime.
 */
export function runScript(script: Script, invocation: Invocation): Reply {
  sandbox ??= new Sandbox()
  return sandbox.run(script, invocation)
}
