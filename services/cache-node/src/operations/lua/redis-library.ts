/** The `redis` library, through which a script executes commands. */
import { copyRange } from '../wire/copy.ts'
import { CommandError } from '../wire/errors.ts'
import { integerArray } from '../wire/integer-array.ts'
import type { Protocol, Reply } from '../wire/reply.ts'
import { Request } from '../wire/request.ts'
import { redisVersion } from '../wire/version.ts'
import { type Pointer, types } from './c-api.ts'
import { costs } from './costs.ts'
import { type Invocation, logLevels } from './invocation.ts'
import { extend, type Library } from './library.ts'
import { ScriptAbort, scriptMemoryBytesMax, scriptMessageBytesMax, tooMuchMemory } from './limits.ts'
import { trimmedMessage } from './messages.ts'
import { formatNumber } from './numbers.ts'
import { pushReply, pushTagged } from './reply-to-lua.ts'
import type { Stack } from './stack.ts'

const replicationFlags = { REPL_NONE: 0, REPL_AOF: 1, REPL_REPLICA: 2, REPL_SLAVE: 2, REPL_ALL: 3 }
const version = {
  REDIS_VERSION: redisVersion,
  /** The version with one byte for each of its parts, such as 0x070200. */
  REDIS_VERSION_NUM: redisVersion.split('.').reduce((number, part) => 256 * number + Number(part), 0),
}

/** Small commands are appended to a shared buffer, which is replaced when it is full, and never overwritten. */
const chunkBytes = 8_192
let chunk = new Uint8Array(chunkBytes)
let chunkEnd = 0

/** Returns the digest of some bytes, in lowercase hexadecimal. */
type Digest = (bytes: Uint8Array) => string

export class RedisLibrary {
  /** The protocol in which the script sees the replies of its commands. */
  protocol: Protocol = 2
  /** The refusal code of the script's latest command that was refused. */
  refusal: string | undefined
  #invocation: Invocation | undefined

  constructor(main: Stack, sha1Of: Digest) {
    const functions: Library = {
      call: (stack) => (this.#call(stack) ? 1 : stack.raise()),
      pcall: (stack) => {
        this.#call(stack)
        return 1
      },
      error_reply: (stack) => taggedReply(stack, 'err'),
      status_reply: (stack) => taggedReply(stack, 'ok'),
      sha1hex: (stack) => sha1hex(stack, sha1Of),
      log: (stack) => this.#log(stack),
      setresp: (stack) => this.#setProtocol(stack),
      // A no-op, as in Redis 7: a script's writes are always replicated, never the script itself.
      replicate_commands: (stack) => stack.result(true),
      set_repl: checkReplicationFlags,
    }
    const levels = Object.fromEntries(logLevels.map((level, index) => [`LOG_${level.toUpperCase()}`, index]))
    extend(main, 'redis', functions, { ...levels, ...replicationFlags, ...version })
  }

  /** Resets the library for the next script. Without an argument, it drops the reference to the previous call. */
  reset(invocation?: Invocation): void {
    this.#invocation = invocation
    this.protocol = 2
    this.refusal = undefined
  }

  /** Executes the command on the stack, pushes its reply, and returns whether it succeeded. */
  #call(stack: Stack): boolean {
    const invocation = this.#invocation as Invocation
    const { work } = invocation
    const before = work.used
    stack.machine.spend(costs.command)
    let reply: Reply
    try {
      reply = invocation.call(requestOf(stack))
    } catch (error) {
      if (!(error instanceof CommandError)) throw error
      reply = error
    }
    if (reply instanceof ScriptAbort) throw reply
    if (reply instanceof CommandError) this.refusal = reply.refusal ?? this.refusal
    // Move the command's CPU cost from `work` to the interpreter's budget, so that the limit applies at once. The
    // interpreter's total is added to `work` when the script ends.
    const charged = work.used - before
    work.used = before
    stack.machine.spend(charged + (reply instanceof CommandError ? 2 * costs.error : 0))
    pushReply(stack, reply, this.protocol)
    return !(reply instanceof CommandError)
  }

  #log(stack: Stack): number {
    const { api, thread, top } = stack
    if (top < 2) raise(stack, 'redis.log() requires two arguments or more.')
    if (!api.lua_isnumber(thread, 1)) raise(stack, 'First argument must be a number (log level).')
    const level = logLevels[Math.trunc(stack.number(1))] ?? raise(stack, 'Invalid debug level.')
    stack.machine.spend(costs.logLine + costs.hostCall * top)
    const words: string[] = []
    for (let index = 2; index <= top; index++) if (stack.isText(index)) words.push(stack.text(index))
    this.#invocation?.log(level, Buffer.from(words.join(' ').slice(0, scriptMessageBytesMax), 'latin1').toString())
    return 0
  }

  #setProtocol(stack: Stack): number {
    if (stack.top !== 1) raise(stack, 'redis.setresp() requires one argument.')
    const protocol = Math.trunc(stack.api.lua_tonumber(stack.thread, 1))
    if (protocol !== 2 && protocol !== 3) raise(stack, 'RESP version must be 2 or 3.')
    this.protocol = protocol
    return 0
  }
}

/** Copies the arguments on the stack into a request. */
function requestOf(stack: Stack): Request {
  const { machine, top: count } = stack
  if (count === 0) throw new CommandError('ERR Please specify at least one argument for this redis lib call')
  machine.spend(costs.value * count)
  // Each part is the address of a string, or the text of a number.
  const parts = new Array<Pointer | string>(count)
  const offsets = integerArray(2 * count)
  let length = 0
  for (let nth = 0; nth < count; nth++) {
    const type = stack.type(nth + 1)
    if (type !== types.string && type !== types.number) {
      throw new CommandError('ERR Lua redis lib command arguments must be strings or integers')
    }
    // Format numbers with 17 digits. Lua's own conversion keeps only 14, too few for a timestamp in microseconds.
    const part = type === types.string ? stack.locate(nth + 1) : formatNumber(machine, stack.number(nth + 1), 17)
    parts[nth] = part
    offsets[2 * nth] = length
    length += typeof part === 'string' ? part.length : stack.locatedBytes
    offsets[2 * nth + 1] = length
    if (length > scriptMemoryBytesMax) throw tooMuchMemory()
  }
  const isSmall = length <= chunkBytes / 2
  if (isSmall && chunkEnd + length > chunkBytes) [chunk, chunkEnd] = [new Uint8Array(chunkBytes), 0]
  const request = isSmall ? new Request(chunk, chunkEnd, offsets) : new Request(new Uint8Array(length), 0, offsets)
  if (isSmall) chunkEnd += length
  for (let nth = 0; nth < count; nth++) {
    const part = parts[nth] as Pointer | string
    const at = request.from(nth)
    if (typeof part !== 'string') copyRange(machine.memory, part, part + request.lengthOf(nth), request.bytes, at)
    else for (let index = 0; index < part.length; index++) request.bytes[at + index] = part.charCodeAt(index)
  }
  return request
}

function taggedReply(stack: Stack, tag: 'ok' | 'err'): number {
  if (stack.top !== 1 || stack.type(1) !== types.string)
    pushTagged(stack, 'err', 'ERR wrong number or type of arguments')
  else pushTagged(stack, tag, tag === 'ok' ? stack.text(1) : withErrorClass(stack.text(1)))
  return 1
}

/** Prefixes a one-word error message with `ERR`. In a longer message, the first word counts as the error class. */
function withErrorClass(text: string): string {
  const message = trimmedMessage(text.startsWith('-') ? text.slice(1) : text)
  return message.includes(' ') ? message : `ERR ${message}`
}

/** `redis.set_repl` only checks its argument, because a script's writes are always replicated. */
function checkReplicationFlags(stack: Stack): number {
  // Redis 7.0 has this text, although the function takes one argument.
  if (stack.top !== 1) raise(stack, 'redis.set_repl() requires two arguments.')
  const flags = Math.trunc(stack.api.lua_tonumber(stack.thread, 1))
  if (!(flags >= replicationFlags.REPL_NONE && flags <= replicationFlags.REPL_ALL))
    raise(stack, 'Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.')
  return 0
}

function sha1hex(stack: Stack, sha1Of: Digest): number {
  if (stack.top !== 1) raise(stack, 'wrong number of arguments')
  const bytes = stack.isText(1) ? stack.view(1) : new Uint8Array()
  stack.machine.spend(costs.digest + costs.scannedByte * bytes.length)
  return stack.result(sha1Of(bytes))
}

function raise(stack: Stack, message: string): never {
  pushTagged(stack, 'err', `ERR ${message}`)
  return stack.raise()
}
