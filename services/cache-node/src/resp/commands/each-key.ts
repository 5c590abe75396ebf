/** Runs a command with several keys as one step per key. The steps are independent, so the command is not atomic. */
import type { Key } from '../execution/key.ts'
import { DeferredReply, type Part, type Script, Scripted, Sequence, type Work } from '../execution/steps.ts'
import { CommandError } from '../wire/errors.ts'
import { noReply, type Reply } from '../wire/reply.ts'
import type { Call } from './command.ts'

/** Returns the logic to run for one key of a multi-key command. `index` is the key's position in the request. */
type ScriptOf = (key: Key, index: number) => Script

/** The combined result of the keys that have been answered so far. */
interface Total {
  reply: Reply
}

/** A step that adds its reply to a total instead of sending it. */
class Contribution extends Scripted {
  readonly #total: Total

  constructor(key: Key, kind: 'read' | 'write', script: Script, total: Total) {
    super(key, kind, script)
    this.#total = total
  }

  override finish(reply: Reply): void {
    const total = this.#total
    if (typeof total.reply === 'number' && typeof reply === 'number') total.reply += reply
    else if (!(total.reply instanceof CommandError)) total.reply = reply
    super.finish(noReply)
  }
}

/**
 * Runs a script for each key of a call. The reply is the first error if there is one, else the sum of the scripts'
 * numbers, or else their common reply.
 */
export function eachKey(call: Call, kind: 'read' | 'write', scriptOf: ScriptOf): Work {
  if (call.request.count > 1 + call.keyStep) return new Sequence(contributions(call, kind, scriptOf))
  const key = call.key()
  return new Scripted(key, kind, scriptOf(key, 1))
}

function* contributions(call: Call, kind: 'read' | 'write', scriptOf: ScriptOf): Generator<Part> {
  const total: Total = { reply: 0 }
  for (let index = 1; index < call.request.count; index += call.keyStep) {
    const key = call.key(index)
    yield new Contribution(key, kind, scriptOf(key, index), total)
  }
  yield new DeferredReply(() =>
    kind === 'write' && total.reply instanceof CommandError ? partial(total.reply) : total.reply,
  )
}

/** Returns the error for a write of which some keys failed. It must not claim that nothing was changed. */
function partial({ message }: CommandError): CommandError {
  return new CommandError(`${message.replace(/^TRYAGAIN/, 'ERR')} The other keys may have been changed.`)
}
