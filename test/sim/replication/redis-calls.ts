/**
 * Lets a simulated client act as a Redis client. Its commands become operations, which the real `operate` runs, and
 * their replies become the outcomes that the workloads check. The node's own routing retries them.
 *
 *      increment by n    n times INCR            get       GET and PTTL
 *      set               SET [NX | XX] GET       delete    GET and DEL
 *      take              GETDEL
 */
import type { ByteCommand, Hit, Outcome, RingholdError } from '@ringhold/sdk/internal/protocol'
import { decodeResult, unexecutedIn } from '#node/operations/wire/program.js'
import { lateAfterMs } from '#node/replication/commands/late-writes.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { retryWindowMs } from '#node/resp/execution/attempts.js'
import { unexecutedOf } from '#node/resp/execution/unexecuted.js'
import { operationOf, type RedisCommand } from '../../node/replication/operations.ts'
import { contentType } from './keys.ts'
import type { Answer, SimNode } from './sim-node.ts'
import type { World } from './world.ts'

export interface RedisCallOptions {
  readonly world: World
  readonly node: SimNode
  readonly command: ByteCommand
  /** Whether a set, get or delete is sent as an operation, as it is inside a `MULTI`. */
  readonly isMulti: boolean
  readonly caller: { readonly destroyed: boolean }
  readonly reply: (answer: Answer) => void
}

/** One command, on the node that has the client's connection. */
export class RedisCall {
  readonly #options: RedisCallOptions
  readonly #view: NodeCommand

  constructor(options: RedisCallOptions) {
    const { command, node, isMulti, caller } = options
    const program = programOf(command, isMulti)
    const view = program ? operationOf(command, program, command.type !== 'get') : NodeCommand.of(command)
    view.caller = caller
    view.retryMs = retryWindowMs
    if ((command.type === 'set' || command.type === 'delete') && view.condition === undefined)
      view.guard = { version: node.engine.versionAt(node.wallMs), lateAt: node.localNow + lateAfterMs }
    this.#options = options
    this.#view = view
  }

  start(): void {
    this.#options.node.pipelined(this.#view, (answer) =>
      answer.type === 'outcome' ? this.#succeeded(answer) : this.#failed(answer.error, answer),
    )
  }

  #succeeded(answer: Answer & { type: 'outcome' }): void {
    const { world, node, command, reply } = this.#options
    const view = this.#view
    const { outcome } = answer
    if (unexecutedOf(view, outcome, { now: () => node.localNow })?.type === 'late') {
      // The write is late, and runs without its guard unless the client has gone.
      world.count('late write')
      view.guard = undefined
      world.schedule.after(1, () => this.start())
    } else if (view.operation !== undefined) {
      world.count('operation')
      reply({ ...answer, outcome: outcomeOf(world, command, outcome as Hit) })
    } else reply(answer)
  }

  #failed(error: RingholdError, answer: Answer): void {
    const { world, command, reply } = this.#options
    if (command.type === 'increment' && world.plan.limits === undefined && /no longer available/.test(error.message))
      world.oracle.breach(`the retry of an INCR was recognized, but its reply was not saved`)
    reply(answer)
  }
}

/** Returns the Redis commands with the same effect as a command, or undefined if it is sent as it is. */
function programOf(command: ByteCommand, isMulti: boolean): RedisCommand[] | undefined {
  const { type, by, value, ttlMs, tags, condition, ack } = NodeCommand.of(command)
  if (ack !== undefined || tags !== undefined) return undefined
  if (type === 'increment') return Array.from({ length: Number(by) }, () => ['INCR'])
  if (type === 'take') return [['GETDEL']]
  if (type === 'get') return isMulti ? [['GET'], ['PTTL']] : undefined
  if (type === 'delete') return isMulti && condition === undefined ? [['GET'], ['DEL']] : undefined
  if (command.type !== 'set' || command.contentType !== contentType) return undefined
  const set: RedisCommand = ['SET', value, ...(ttlMs === undefined ? [] : ['PX', String(ttlMs)])]
  if (condition === undefined) return isMulti ? [set] : undefined
  if (condition.type !== 'absent' && condition.type !== 'present') return undefined
  return [[...set, condition.type === 'absent' ? 'NX' : 'XX', 'GET']]
}

/** Translates an operation's reply, whose version is 0 if a write has written nothing. */
function outcomeOf({ oracle }: World, { type, key }: ByteCommand, { value: result, version }: Hit): Outcome {
  const replies = decodeResult(result)
  if (unexecutedIn(result) !== undefined || replies.some((reply) => reply instanceof Error))
    throw new Error(`an operation has failed: ${replies}`)
  const [first] = replies
  if (type === 'increment')
    return { type: 'counted', value: BigInt(replies.at(-1) as number), created: first === 1, version, copies: 1 }
  const value = first instanceof Uint8Array ? first : undefined
  if (type === 'set' && version > 0) return { type: 'replaced', version, copies: 1 }
  if (type === 'delete') return { type: 'deleted', version, copies: 1 }
  if (value === undefined) return { type: 'miss' }
  return { type: 'hit', value, contentType, version: version || oracle.versionOf(key, value) }
}
