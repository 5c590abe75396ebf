/**
 * Turns the commands of a `MULTI` into steps.
 *
 *      SET a 0 NX · INCR a │ MSET b 1 c 2 │ GET d
 *      one operation       │ two steps    │ one step         each stage starts when the one before it has ended
 *
 * Neighbouring commands on one key become one operation, which is atomic and isolated. A `PUBLISH` among them is sent
 * after that operation.
 */

import { CommandError } from '../../operations/wire/errors.ts'
import { arrayOf, noReply } from '../../operations/wire/reply.ts'
import type { Key } from '../execution/key.ts'
import { listElements } from '../execution/list-elements.ts'
import { Operating } from '../execution/operating.ts'
import { Publishing } from '../execution/publishing.ts'
import { DeferredReply, type Part, Sequence, Stage, Step, Total, type Work } from '../execution/steps.ts'
import type { Call } from './command.ts'
import { keyCommandOf, refusalOf, workOf } from './each-key.ts'
import { Folds } from './folds.ts'
import type { QueuedCalls } from './queued-calls.ts'
import { fetchScripts, planScript } from './scripts.ts'

/**
 * The most commands of a `MULTI` that take effect strictly in order. A longer one is a bulk load, which keeps only the
 * order of the commands on each key, and so does not wait for one round trip after another. Likewise, a command
 * with more keys is a bulk command, which is not checked for naming only one distinct key, as `DEL a a` does.
 */
export const orderedCommandsMax = 32

/** Returns the steps and replies of `EXEC`. */
export function* execParts(calls: QueuedCalls): Generator<Part> {
  const folds = new Folds(calls)
  yield* folds.find()
  yield* fetchScripts(calls)
  yield arrayOf(calls.length)
  const exec = calls.countOf(({ pubsub }) => pubsub === 'publish') > 0 ? { hasFailedWrite: false } : undefined
  let before: Stage | undefined
  for (let index = 0; index < calls.length;) {
    const stage = calls.length <= orderedCommandsMax ? new Stage(before) : undefined
    const key = index + 1 < calls.length ? onlyKeyOf(calls.callAt(leaderOf(calls, index))) : undefined
    const end = yield* endOfRun(calls, index, key)
    const parts =
      end - index > 1 ? runParts(calls, folds, new Operating(key), index, end) : callParts(calls, folds, index)
    for (const part of parts) {
      if (part instanceof Step) part.exec = exec
      if (part instanceof Operating) part.isTransaction = true
      if (stage !== undefined && part instanceof Step && part.token >= 0) {
        part.stage = stage
        before = stage
      }
      yield part
    }
    index = end
  }
}

/**
 * Returns the index of the command whose key a group at `first` uses. In an ordered transaction, a `PUBLISH` joins the
 * commands that follow it, so that subscribers see their writes too.
 */
function leaderOf(calls: QueuedCalls, first: number): number {
  if (calls.length > orderedCommandsMax) return first
  let index = first
  while (index + 1 < calls.length && calls.commandAt(index).pubsub === 'publish') index++
  return index
}

/**
 * Returns the end index (exclusive) of the consecutive commands on `key` that start at `first`. Commands without a key,
 * such as `PING`, do not interrupt them.
 */
function* endOfRun(calls: QueuedCalls, first: number, key: Key | undefined): Generator<Part, number> {
  let end = first + 1
  for (let index = end; key !== undefined && index < calls.length; index++) {
    if (calls.commandAt(index).access !== undefined) {
      if (!onlyKeyOf(calls.callAt(index), key)?.equals(key)) break
      end = index + 1
    }
    yield noReply
  }
  return end
}

/**
 * Returns the single key that a command uses, or undefined if it has none or several, or cannot be batched. For a
 * refused or keyless script it returns `before`, the key of the preceding commands, so that their batch continues.
 */
export function onlyKeyOf(call: Call, before?: Key): Key | undefined {
  if (call.command.script !== undefined) {
    const planned = planScript(call)
    return planned instanceof CommandError ? before : (planned.key ?? before)
  }
  const { keyStep, request } = call
  if (call.command.apply === undefined || keyStep === 0 || request.count > 1 + keyStep * orderedCommandsMax)
    return undefined
  const key = call.key()
  for (let index = 1 + keyStep; index < request.count; index += keyStep)
    if (!call.key(index).equals(key)) return undefined
  return key
}

function callParts(calls: QueuedCalls, folds: Folds, index: number): Iterable<Part> {
  const folded = folds.replyAt(index)
  if (folded !== undefined) return [new DeferredReply(() => folded.reply)]
  return partsOf(workOf(calls.callAt(index), (_, keyAt) => folds.take(index, keyAt)))
}

function partsOf(work: Work): Iterable<Part> {
  return work instanceof Sequence ? work.parts : [work]
}

/**
 * Adds the commands from `first` up to `end`, which use the key of `batch` or none, to that batch and to as few further
 * ones as possible.
 */
export function* runParts(
  calls: QueuedCalls,
  folds: Folds,
  batch: Operating,
  first: number,
  end: number,
): Generator<Part> {
  const key = batch.key as Key
  let step = batch
  for (let index = first; index < end; index++) {
    const call = calls.callAt(index)
    if (!step.hasCapacityFor(call.request)) {
      yield step
      step = new Operating(key)
    }
    const folded = folds.replyAt(index)
    if (folded !== undefined) step.addReplyOf(folded)
    else if (call.keyStep > 0) addCall(step, call, (keyAt) => folds.take(index, keyAt))
    else if (call.command.script === undefined || !addScript(step, call, key)) {
      const work = workOf(call)
      if (work instanceof Publishing) step.addMessage(work.publication)
      else if (work instanceof Step || work instanceof Sequence) {
        yield step
        yield* partsOf(work)
        step = new Operating(key)
      } else step.addReply(work)
    }
    yield noReply
  }
  yield step
}

/** Adds a script call, or its error, to the batch for `key`. Returns false if the script now needs a different key. */
function addScript(step: Operating, call: Call, key: Key): boolean {
  const planned = planScript(call)
  if (planned instanceof CommandError) step.addReply(planned)
  else if (planned.key === undefined || planned.key.equals(key)) step.add(planned)
  else return false
  return true
}

function addCall(step: Operating, call: Call, foldOf: (keyAt: number) => ReturnType<Folds['take']>): void {
  const { command, request, keyStep } = call
  try {
    command.check?.(call)
  } catch (error) {
    step.addReply(refusalOf(call, error))
    return
  }
  if (command.isList) {
    for (const [at, element] of listElements(request.count - 1).entries()) {
      step.add(keyCommandOf(call, 1 + at, element))
      step.addReplyOf(element)
    }
    return
  }
  const total = request.count <= 1 + keyStep ? undefined : new Total(false)
  for (let keyAt = 1; keyAt < request.count; keyAt += keyStep) {
    step.add(keyCommandOf(call, keyAt, total))
    const fold = foldOf(keyAt)
    if (fold !== undefined) step.add(fold)
  }
  if (total !== undefined) step.addReplyOf(total)
}
