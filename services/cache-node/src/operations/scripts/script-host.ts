/** Runs Lua scripts on this node, and holds the script cache and the CPU budgets that all connections share. */

import type { ScriptSharing } from '../../script-cache/sharing.ts'
import type { KeyState } from '../key-state.ts'
import { ScriptAbort, scriptWorkMax } from '../lua/limits.ts'
import { compileScript, runScript } from '../lua/runtime.ts'
import { type Script, scriptOf } from '../lua/script.ts'
import type { ScriptRunner } from '../operate.ts'
import { CommandError } from '../wire/errors.ts'
import { type Program, scriptFlags, Unexecuted } from '../wire/program.ts'
import type { Reply } from '../wire/reply.ts'
import type { Request } from '../wire/request.ts'
import { firstKeyAt, keysEndOf, readScriptCall, shaIn, sourceIn } from '../wire/script-call.ts'
import { PostponedScripts, quickWork, SlowBudget } from './fairness.ts'
import { type CommandOf, callInner, innerCommandOf, isSameArgument, keylessReplyOf } from './inner-commands.ts'
import { withQueueAdvice } from './queue-scripts.ts'
import type { ScriptLog } from './script-log.ts'
import type { ScriptMessages } from './script-messages.ts'
import { frozenTime } from './time.ts'

/** The CPU budget for the dry run that finds which of its `KEYS` a script uses. If exceeded, `KEYS[1]` is assumed. */
export const keySearchWorkMax = 1_000_000

const keyFound = new ScriptAbort('ERR the script has reached its key')

export interface ScriptHostOptions {
  readonly self: string
  readonly isEnabled: boolean
  readonly sharing: ScriptSharing
  readonly log: ScriptLog
  /** The commands of the Redis port, so that a script's error can tell a forbidden command from an unknown one. */
  readonly commandOf: CommandOf
}

export class ScriptHost implements ScriptRunner {
  readonly sharing: ScriptSharing
  readonly postponed = new PostponedScripts()
  readonly #options: ScriptHostOptions
  readonly #budget = new SlowBudget()
  readonly #budgetOfPostponed = new SlowBudget()

  constructor(options: ScriptHostOptions) {
    this.sharing = options.sharing
    this.#options = options
  }

  /** Throws if scripts are turned off. */
  checkEnabled(): void {
    const { isEnabled, self } = this.#options
    if (!isEnabled)
      throw new CommandError(
        `ERR scripts are turned off on ${self}; set RINGHOLD_SCRIPTS=1 to allow them`,
        'script:off',
      )
  }

  admitsSlow(program: Program): boolean {
    return !this.#budgetOf(program).isUsedUp
  }

  run(
    request: Request,
    state: KeyState,
    program: Program,
    admitsSlow: boolean,
    messages: ScriptMessages,
  ): Reply | Unexecuted {
    this.checkEnabled()
    const hasSource = (program.scriptFlags & scriptFlags.hasSources) !== 0
    const script = hasSource ? scriptOf(sourceIn(request)) : this.sharing.cache.use(shaIn(request))
    if (script === undefined) return Unexecuted.unknownScript
    const budget = this.#budgetOf(program)
    if (!admitsSlow && budget.isSlow(script.sha, state.work)) return Unexecuted.postponed
    const { commandOf } = this.#options
    const run = { outer: request, call: readScriptCall(request, script), time: frozenTime(), messages, commandOf }
    const withheld = admitsSlow ? 0 : scriptWorkMax - quickWork
    const work = { used: withheld }
    const workBefore = state.work
    const keysEnd = keysEndOf(request)
    try {
      const reply = runScript(script, {
        request,
        keysEnd,
        protocol: program.protocol,
        work,
        call: (inner) => {
          state.work = 0
          try {
            return callInner(inner, state, run)
          } finally {
            work.used += state.work
          }
        },
        log: (level, text) => this.#options.log.write(script.sha, level, text),
      })
      return reply instanceof CommandError ? withQueueAdvice(reply, script.source) : reply
    } catch (error) {
      if (!admitsSlow && work.used > scriptWorkMax) return Unexecuted.postponed
      throw error instanceof CommandError ? withQueueAdvice(error, script.source) : error
    } finally {
      state.work = workBefore + work.used - withheld
      budget.record(script.sha, work.used - withheld, workBefore)
    }
  }

  /**
   * Finds which of several `KEYS` a script uses, by running it up to its first command on a key. Returns that key's
   * argument index, or that of `KEYS[1]` if the script accesses none of them.
   */
  findKey(script: Script, request: Request): number {
    const keysEnd = keysEndOf(request)
    const time = frozenTime()
    let keyAt = firstKeyAt
    compileScript(script)
    try {
      runScript(script, {
        request,
        keysEnd,
        protocol: 2,
        work: { used: scriptWorkMax - keySearchWorkMax },
        call: (inner) => {
          const reply = keylessReplyOf(innerCommandOf(inner, this.#options.commandOf), inner, time)
          if (reply !== undefined) return reply
          while (keyAt < keysEnd && !isSameArgument(inner, 1, request, keyAt)) keyAt++
          throw keyFound
        },
        log: () => {},
      })
    } catch (error) {
      // Ignore script errors in this dry run. The coordinator reports them when it runs the script for real.
      if (!(error instanceof CommandError)) throw error
    }
    return keyAt < keysEnd ? keyAt : firstKeyAt
  }

  #budgetOf(program: Program): SlowBudget {
    return program.scriptFlags & scriptFlags.wasPostponed ? this.#budgetOfPostponed : this.#budget
  }
}
