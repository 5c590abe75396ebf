/** Runs the scripts of operations on this node, and holds what the script commands of all connections share. */
import type { KeyState } from '../commands/key-state.ts'
import { ScriptAbort, scriptWorkMax } from '../lua/limits.ts'
import { compileScript, runScript } from '../lua/runtime.ts'
import { type Script, scriptOf } from '../lua/script.ts'
import { CommandError } from '../wire/errors.ts'
import { type Program, scriptFlags, Unexecuted } from '../wire/program.ts'
import type { Reply } from '../wire/reply.ts'
import type { Request } from '../wire/request.ts'
import { firstKeyAt, keysEndOf, readScriptCall, shaIn, sourceIn } from '../wire/script-call.ts'
import { quickWork, SlowBudget, Turns } from './fairness.ts'
import { callInner, innerCommandOf, isSameArgument, keylessReplyOf } from './inner-commands.ts'
import type { ScriptLog } from './script-log.ts'
import type { ScriptSharing } from './sharing.ts'

/** The work that a script with several keys may do before it accesses one. Beyond it, the script runs on the first. */
export const keySearchWorkMax = 1_000_000

const keyFound = new ScriptAbort('ERR the script has reached its key')

export interface ScriptHostOptions {
  readonly self: string
  readonly isEnabled: boolean
  readonly sharing: ScriptSharing
  readonly log: ScriptLog
}

export class ScriptHost {
  readonly sharing: ScriptSharing
  readonly turns = new Turns()
  readonly #options: ScriptHostOptions
  readonly #budget = new SlowBudget()
  readonly #budgetOfTurns = new SlowBudget()

  constructor(options: ScriptHostOptions) {
    this.sharing = options.sharing
    this.#options = options
  }

  checkEnabled(): void {
    const { isEnabled, self } = this.#options
    if (!isEnabled)
      throw new CommandError(`ERR scripts are turned off on ${self}; set RINGHOLD_SCRIPTS=1 to allow them`)
  }

  /** Returns whether an operation that starts now may run slow scripts. */
  admitsSlow(program: Program): boolean {
    return !this.#budgetOf(program).isUsedUp
  }

  /** Runs a script of a program. If it throws, the caller must undo the changes to the key. */
  run(request: Request, state: KeyState, program: Program, admitsSlow: boolean): Reply | Unexecuted {
    this.checkEnabled()
    const hasSource = (program.scriptFlags & scriptFlags.hasSources) !== 0
    const script = hasSource ? scriptOf(sourceIn(request)) : this.sharing.cache.use(shaIn(request))
    if (script === undefined) return Unexecuted.unknownScript
    const budget = this.#budgetOf(program)
    if (!admitsSlow && budget.isSlow(script.sha, state.work)) return Unexecuted.postponed
    const call = readScriptCall(request, script)
    const withheld = admitsSlow ? 0 : scriptWorkMax - quickWork
    const work = { used: withheld }
    const workBefore = state.work
    const keysEnd = keysEndOf(request)
    try {
      return runScript(script, {
        keys: argumentsOf(request, firstKeyAt, keysEnd),
        args: argumentsOf(request, keysEnd, request.count),
        protocol: program.protocol,
        work,
        call: (inner) => {
          state.work = 0
          try {
            return callInner(inner, state, request, call)
          } finally {
            work.used += state.work
          }
        },
        log: (level, text) => this.#options.log.write(script.sha, level, text),
      })
    } catch (error) {
      if (!admitsSlow && work.used > scriptWorkMax) return Unexecuted.postponed
      throw error
    } finally {
      state.work = workBefore + work.used - withheld
      budget.record(script.sha, work.used - withheld, workBefore)
    }
  }

  /**
   * Returns the index of the key that a call with several keys accesses first. It runs the script up to that access,
   * which needs no data. If the script accesses none of its keys, the result is the first.
   */
  findKey(script: Script, request: Request): number {
    const keysEnd = keysEndOf(request)
    let keyAt = firstKeyAt
    compileScript(script)
    try {
      runScript(script, {
        keys: argumentsOf(request, firstKeyAt, keysEnd),
        args: argumentsOf(request, keysEnd, request.count),
        protocol: 2,
        work: { used: scriptWorkMax - keySearchWorkMax },
        call: (inner) => {
          const reply = keylessReplyOf(innerCommandOf(inner), inner, Date.now())
          if (reply !== undefined) return reply
          while (keyAt < keysEnd && !isSameArgument(inner, 1, request, keyAt)) keyAt++
          throw keyFound
        },
        log: () => {},
      })
    } catch (error) {
      // The coordinator reports the script's own errors, when it runs the script.
      if (!(error instanceof CommandError)) throw error
    }
    return keyAt < keysEnd ? keyAt : firstKeyAt
  }

  #budgetOf(program: Program): SlowBudget {
    return program.scriptFlags & scriptFlags.hasTurn ? this.#budgetOfTurns : this.#budget
  }
}

function argumentsOf(request: Request, from: number, to: number): Uint8Array[] {
  const views: Uint8Array[] = []
  for (let index = from; index < to; index++) views.push(request.bytes.subarray(request.from(index), request.to(index)))
  return views
}
