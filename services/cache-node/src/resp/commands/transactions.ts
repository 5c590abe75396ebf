/** `MULTI` and `EXEC`: a batch of commands that run in order. It is neither isolated nor atomic. */
import { errorReplyOf, type Part, Sequence, type Work } from '../execution/steps.ts'
import { CommandError } from '../wire/errors.ts'
import { arrayOf, ok, type Reply, status } from '../wire/reply.ts'
import type { Call, ClientState, Command, Transaction } from './command.ts'
import { selectedCacheOf } from './databases.ts'
import { Expire, expireUnits, Fold } from './expiry.ts'

/** The most memory that the commands queued by one `MULTI` may take. */
export const transactionBytesMax = 33_554_432

const queued = status('QUEUED')
const immediate = { arity: 1, isImmediate: true } as const
/**
 * The commands that read a TTL. A later `EXPIRE` must not be folded into a write before one of them, because it would
 * then see the new TTL too early.
 */
const ttlReads = new Set(['ttl', 'pttl', 'expiretime', 'pexpiretime'])

export const transactionCommands: readonly Command[] = [
  {
    name: 'multi',
    ...immediate,
    summary: 'Starts queueing commands.',
    run: ({ client }) => {
      if (client.transaction !== undefined) throw new CommandError('ERR MULTI calls can not be nested')
      client.transaction = { calls: [], cache: client.cache, memoryBytes: 0, isAborted: false }
      return ok
    },
  },
  {
    name: 'exec',
    ...immediate,
    summary: 'Runs the queued commands in order, without isolation.',
    run: ({ client }) => {
      const { calls, isAborted } = end(client, 'EXEC')
      if (isAborted) throw new CommandError('EXECABORT Transaction discarded because of previous errors.')
      foldExpires(calls)
      return new Sequence(partsOf(calls))
    },
  },
  {
    name: 'discard',
    ...immediate,
    summary: 'Drops the queued commands.',
    run: ({ client }) => {
      end(client, 'DISCARD')
      return ok
    },
  },
]

/** Queues a call. Throws if the transaction becomes too large. */
export function enqueue(transaction: Transaction, call: Call): Reply {
  if (transaction.isAborted) return queued
  transaction.memoryBytes += call.request.memoryBytes
  if (transaction.memoryBytes > transactionBytesMax)
    throw new CommandError(
      `ERR the queued commands exceed the limit of ${transactionBytesMax} bytes; use smaller batches`,
    )
  transaction.calls.push(call)
  if (call.command.name === 'select')
    transaction.cache = unlessInvalid(() => selectedCacheOf(call.request)) ?? call.cache
  return queued
}

/** Makes `EXEC` fail, and frees the queued commands. */
export function abort(transaction: Transaction): void {
  transaction.isAborted = true
  transaction.calls.length = 0
}

/** Returns the steps or the reply of a command. If its arguments are invalid, it returns the error as the reply. */
export function workOf(call: Call): Work {
  try {
    return call.command.run(call)
  } catch (error) {
    return errorReplyOf(error, call.client.backend)
  }
}

function end(client: ClientState, command: string): Transaction {
  const { transaction } = client
  if (transaction === undefined) throw new CommandError(`ERR ${command} without MULTI`)
  client.transaction = undefined
  return transaction
}

function* partsOf(calls: readonly Call[]): Generator<Part> {
  yield arrayOf(calls.length)
  for (const call of calls) {
    const work = workOf(call)
    if (work instanceof Sequence) yield* work.parts
    else yield work
  }
}

/**
 * Folds each `EXPIRE` into the last write of its key (see `Fold`), unless a command in between reads or changes the
 * TTL.
 */
function foldExpires(calls: readonly Call[]): void {
  if (!calls.some(({ command }) => expireUnits.has(command.name))) return
  const writes = new Map<string, { readonly call: Call; readonly index: number }>()
  for (const call of calls) {
    const { name, access } = call.command
    if (access === 'clear') writes.clear()
    if (call.keyStep === 0 || (access === 'get' && !ttlReads.has(name))) continue
    for (let index = 1; index < call.request.count; index += call.keyStep) {
      const { id } = call.key(index)
      const write = writes.get(id)
      const unit = expireUnits.get(name)
      const fold = write && unit && unlessInvalid(() => new Fold(new Expire(call, unit)))
      if (write !== undefined && fold !== undefined) {
        write.call.folds = (write.call.folds ?? new Map()).set(write.index, fold)
        call.folds = new Map([[index, fold]])
      }
      if (access === 'set' || access === 'increment') writes.set(id, { call, index })
      else writes.delete(id)
    }
  }
}

/** Returns parsed arguments, or undefined if they are invalid. The command reports the error when it runs. */
function unlessInvalid<Parsed>(parse: () => Parsed): Parsed | undefined {
  try {
    return parse()
  } catch (error) {
    if (error instanceof CommandError) return undefined
    throw error
  }
}
