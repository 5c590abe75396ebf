/**
 * `WATCH` for one entry, which is a key or a group. The connection remembers the entry's stamp, and the coordinator
 * compares it in the operation that runs the transaction. That transaction can therefore use no other entry.
 */
import { CommandError } from '../../operations/wire/errors.ts'
import { arrayOf, noReply, nullArray, ok } from '../../operations/wire/reply.ts'
import type { Key } from '../execution/key.ts'
import type { KeyCommand } from '../execution/operating.ts'
import { Barrier, type Part, Sequence, Total } from '../execution/steps.ts'
import { notAtomic, type WatchedEntry, WatchedTransaction, Watching } from '../execution/watching.ts'
import { Call, type ClientState, type RedisCommand } from './command.ts'
import { execParts, onlyKeyOf, runParts } from './exec.ts'
import { Folds } from './folds.ts'
import { memberCommandOf } from './group-access.ts'
import type { QueuedCalls } from './queued-calls.ts'
import { fetchScripts } from './scripts.ts'

/** The commands without a key that have no effect before the coordinator has checked the watch. */
const keylessNames = new Set(['ping', 'echo', 'time', 'unwatch', 'publish', 'spublish'])
const grouping = 'give the keys one hash tag, as in {ada}:a and {ada}:b, and use one of the databases 16 to 31'
const severalEntries = new CommandError(
  `ERR a connection can WATCH only one key, because keys are stored on different nodes. Send UNWATCH before watching another key, or ${grouping}.`,
  'watch:keys',
)

export const watchCommands: readonly RedisCommand[] = [
  {
    name: 'watch',
    arity: -2,
    access: 'get',
    keys: 'all',
    isImmediate: true,
    summary: 'Makes the next EXEC depend on one key, or one group of keys, staying unchanged.',
    run: (call) => {
      if (call.client.transaction !== undefined) throw new CommandError('ERR WATCH inside MULTI is not allowed')
      return new Sequence(watchParts(call))
    },
  },
  {
    name: 'unwatch',
    arity: 1,
    summary: 'Ends the watch.',
    run: ({ client }) => {
      client.watch = undefined
      return ok
    },
  },
]

/** Returns the steps and replies of an `EXEC` that follows a `WATCH`. */
export function* watchedExecParts(client: ClientState, calls: QueuedCalls, watch: WatchedEntry): Generator<Part> {
  yield* untilAnswered(watch)
  yield* fetchScripts(calls)
  const { key, state, stamp } = watch
  for (let index = 0; index < calls.length; index++) {
    const { name } = calls.commandAt(index)
    if (keylessNames.has(name) || onlyKeyOf(calls.callAt(index), key)?.equals(key)) yield noReply
    else return yield* state === 'accepted' ? [outsideEntry(name)] : execParts(calls)
  }
  const aborted = client.protocol === 2 ? nullArray : null
  // Some libraries ignore the reply of `WATCH`, and would overwrite a newer value.
  if (state === 'failed') return yield aborted
  const step = new WatchedTransaction(key, aborted)
  step.add({ ...watchCommandOf(client, stamp), sink: new Total(false) })
  step.addReply(arrayOf(calls.length))
  for (const part of runParts(calls, new Folds(calls), step, 0, calls.length)) {
    if (part === noReply) yield part
    else if (part !== step) return yield notAtomic
  }
  yield step
}

function* watchParts(call: Call): Generator<Part> {
  const { client, request } = call
  const key = lastingKeyOf(call)
  for (let index = 2; index < request.count; index++) {
    if (!call.key(index).equals(key)) return yield severalEntries
    yield noReply
  }
  yield* untilAnswered(client.watch)
  if (client.watch?.state === 'accepted') return yield client.watch.key.equals(key) ? ok : severalEntries
  client.watch = { key, state: 'reading', stamp: '' }
  const step = new Watching(client.watch)
  step.add(watchCommandOf(client))
  yield step
}

/** Holds the connection back until a pipelined `WATCH` has its reply. */
function* untilAnswered(watch: WatchedEntry | undefined): Generator<Part> {
  if (watch?.state === 'reading') yield new Barrier(async () => noReply)
}

/** Returns the entry of a call's first key, without keeping the connection's input or a long name in memory. */
function lastingKeyOf({ command, request, client, database }: Call): Key {
  const key = new Call(command, memberCommandOf(['', request.borrow(1)]).request, client, database).key()
  key.member &&= new Uint8Array(0)
  return key
}

function watchCommandOf({ protocol }: ClientState, ...stamp: string[]): KeyCommand {
  return { ...memberCommandOf(['watch', '', ...stamp]), effect: 'reads', protocol, sink: undefined }
}

function outsideEntry(name: string): CommandError {
  return new CommandError(
    `EXECABORT Transaction discarded because its '${name}' is not a command on the watched key alone. If the WATCH is unrelated, send UNWATCH before MULTI, or use a separate connection for it. Otherwise move the command out of the transaction, or ${grouping}.`,
    'watch:exec',
  )
}
