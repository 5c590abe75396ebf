/** Compiles and runs scripts. A compiled script is a snapshot (image) of the interpreter's memory, ready to call it. */
import { readFileSync } from 'node:fs'
import { LRUCache } from 'lru-cache'
import { CommandError } from '../wire/errors.ts'
import type { Reply } from '../wire/reply.ts'
import { latin1Of, type Request } from '../wire/request.ts'
import { firstKeyAt } from '../wire/script-call.ts'
import { refusalOfGlobal, watchAbsentMembers } from './absent.ts'
import { openStandardLibraries, pushCompiled } from './base-library.ts'
import { openBitLibrary } from './bit-library.ts'
import { fullCollection } from './c-api.ts'
import { costs } from './costs.ts'
import { pushErrorHandler } from './error-handler.ts'
import type { Invocation, ScriptWork } from './invocation.ts'
import { JsonLibrary } from './json-library.ts'
import { compiledScriptsBytesMax, scriptWorkMax, tooMuchWork } from './limits.ts'
import { type Image, Machine } from './machine.ts'
import { messageLineOf } from './messages.ts'
import { openMsgpackLibrary } from './msgpack-library.ts'
import { RandomLibrary } from './random.ts'
import { protectGlobals } from './read-only.ts'
import { RedisLibrary } from './redis-library.ts'
import { ReplyReader } from './reply-from-lua.ts'
import { codeOf, type Script, sha1Of } from './script.ts'
import { Stack } from './stack.ts'
import { openStructLibrary } from './struct-library.ts'

/**
 * The fixed Lua stack slots of the error handler and the real globals table. The script's function comes after them.
 */
const handlerIndex = 1
const writableGlobalsIndex = 2
/** `LUA_ERRRUN`: the status of `lua_pcall` for a runtime error, whose message the error handler has formatted. */
const runtimeError = 2

export class Sandbox {
  readonly machine = new Machine(() => readFileSync(new URL(import.meta.resolve('#lua.wasm'))))
  readonly #stack = new Stack(this.machine, this.machine.api.luaL_newstate())
  /** The compiled scripts by their SHA-1 digest. */
  readonly #compiled = new LRUCache<string, Image>({ maxSize: compiledScriptsBytesMax })
  readonly #random: RandomLibrary
  readonly #json: JsonLibrary
  readonly #redis: RedisLibrary
  /** A memory snapshot of the interpreter with its libraries loaded, but without a script. */
  readonly #blank: Image
  #sha = ''
  /** The refusal code of the latest absent part of Redis' Lua that the running script has looked for. */
  #absent: string | undefined

  constructor() {
    const stack = this.#stack
    openStandardLibraries(stack)
    openBitLibrary(stack)
    openMsgpackLibrary(stack)
    openStructLibrary(stack)
    this.#random = new RandomLibrary(stack, Math.random)
    this.#json = new JsonLibrary(stack)
    this.#redis = new RedisLibrary(stack, sha1Of)
    pushErrorHandler(stack, () => this.#sha)
    watchAbsentMembers(stack, (refusal) => {
      this.#absent = refusal
    })
    protectGlobals(stack, (name) => {
      this.#absent = refusalOfGlobal(name)
    })
    this.#blank = this.#save()
  }

  compile(script: Script, work: ScriptWork): Image {
    return this.#compiled.get(script.sha) ?? this.#metered(this.#blank, work, () => this.#compile(script))
  }

  run(script: Script, invocation: Invocation): Reply {
    const image = this.compile(script, invocation.work)
    this.#sha = script.sha
    this.#absent = undefined
    this.#random.reset()
    this.#json.reset()
    this.#redis.reset(invocation)
    try {
      return this.#metered(image, invocation.work, () => this.#call(invocation))
    } finally {
      this.#redis.reset()
    }
  }

  #compile(script: Script): Image {
    if (!pushCompiled(this.#stack, latin1Of(codeOf(script)), '@user_script')) {
      throw new CommandError(`ERR Error compiling script (new function): ${messageLineOf(this.#stack.text(-1))}`)
    }
    // The names of the two globals that each call sets wait on the stack, so that a call does not create them.
    this.#stack.push('ARGV')
    this.#stack.push('KEYS')
    const image = this.#save()
    const size = image.statics.length + image.heap.length
    this.machine.spend(size)
    this.#compiled.set(script.sha, image, { size })
    return image
  }

  #call({ request, keysEnd, protocol }: Invocation): Reply {
    const stack = this.#stack
    this.#setArguments(request, firstKeyAt, keysEnd)
    this.#setArguments(request, keysEnd, request.count)
    const status = stack.api.lua_pcall(stack.thread, 0, 1, handlerIndex)
    const { refusal } = this.#redis
    if (status === 0) {
      const reply = new ReplyReader(stack, protocol, this.#redis.protocol).pop()
      // A returned error is not blamed on an absent part, because the script has evidently coped without it.
      return reply instanceof CommandError && refusal !== undefined ? new CommandError(reply.message, refusal) : reply
    }
    this.machine.spend(costs.error)
    const text = stack.text(-1)
    const message = status === runtimeError ? text : `ERR Error running script ${this.#sha}, ${text}`
    throw new CommandError(message, refusal ?? this.#absent)
  }

  /** Pops the name of a global, and sets it to an array of arguments. */
  #setArguments(request: Request, from: number, to: number): void {
    const stack = this.#stack
    const { api, thread } = stack
    api.lua_createtable(thread, to - from, 0)
    for (let index = from; index < to; index++) {
      this.machine.spend(costs.hostCall)
      stack.pushRange(request.bytes, request.from(index), request.to(index))
      api.lua_rawseti(thread, -2, index - from + 1)
    }
    api.lua_rawset(thread, writableGlobalsIndex)
  }

  /** Takes a memory snapshot. It collects garbage first, so that a short script never triggers a collection. */
  #save(): Image {
    this.machine.api.lua_gc(this.#stack.thread, fullCollection, 0)
    return this.machine.save()
  }

  /** Restores a memory snapshot, runs `action` within the remaining CPU budget, and adds its cost to `work`. */
  #metered<Result>(image: Image, work: ScriptWork, action: () => Result): Result {
    const { machine } = this
    const fuel = Math.floor(scriptWorkMax - work.used)
    if (fuel <= 0) throw tooMuchWork()
    machine.fuel = fuel
    try {
      machine.restore(image)
      return action()
    } catch (error) {
      throw machine.explain(error)
    } finally {
      work.used += fuel - machine.fuel
    }
  }
}
