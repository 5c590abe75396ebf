/**
 * Runs a batch of Redis commands on one key (an operation) at the key's coordinator, given its entry and the time. All
 * commands see the same time, so a key cannot expire between two of them.
 */

import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Publication } from '../pubsub/message.ts'
import type {
  KeyBatchContext,
  OperationContext,
  OperationEntry,
  OperationResult,
} from '../replication/commands/operation.ts'
import { keyBatchAt } from '../replication/wire/program-head.ts'
import type { Command } from './command.ts'
import { checkGroupTtl, Group, unlessEmptyGroup } from './groups/group.ts'
import { applyFromProgram, memberOperationOf } from './groups/group-commands.ts'
import { runKeyBatch } from './key-batch.ts'
import { KeyState } from './key-state.ts'
import { scriptWorkMax } from './lua/limits.ts'
import type { Reported } from './notices.ts'
import { ScriptMessages } from './scripts/script-messages.ts'
import { checkArity, dataCommandOf } from './table.ts'
import { runTyped } from './typed/run.ts'
import { takeOperation, usageOperation } from './types/entry-operations.ts'
import { applyWatch } from './watch.ts'
import { CommandError, commandErrorOf } from './wire/errors.ts'
import { type FlatReply, flatten } from './wire/flat-reply.ts'
import { encodeResult, operationBytes, Program, resultBytes, Unexecuted } from './wire/program.ts'
import type { Reply } from './wire/reply.ts'
import type { Request } from './wire/request.ts'

/** Runs the script calls of operations. It is not pure, because scripts share a cache, a CPU budget and a clock. */
export interface ScriptRunner {
  /** Returns whether this event-loop iteration has CPU budget left for the slow scripts of a batch of commands. */
  admitsSlow(program: Program): boolean
  /** Runs one script call from a batch of commands. If it throws, the caller must undo the changes to the key. */
  run(
    request: Request,
    state: KeyState,
    program: Program,
    admitsSlow: boolean,
    messages: ScriptMessages,
  ): Reply | Unexecuted
}

const internalOperations = [usageOperation, takeOperation]
/** No section starts after this much work, so that few have to be undone at `scriptWorkMax`. */
const lastSectionWork = scriptWorkMax / 4

type Operated = OperationResult & { readonly notices?: Reported | undefined }

/**
 * Runs an encoded batch of commands on a key's entry, and returns the new entry and the replies. It stops early when
 * the replies exceed `operationBytes` or the CPU cost reaches `scriptWorkMax`, but always runs at least one
 * command. Without `scripts`, the commands cannot call scripts.
 */
export function operate(
  bytes: Uint8Array,
  stored: OperationEntry | undefined,
  context: OperationContext,
  scripts?: ScriptRunner,
): Operated {
  if (keyBatchAt(bytes) > 0) return runKeyBatch(bytes, stored, context as KeyBatchContext)
  const program = new Program(bytes)
  const state = new KeyState(program.isGroup ? Group.open(stored, context.now) : stored, program, context)
  if (program.isTyped) return runTyped(program, state, context.now)
  if (program.hasSections) return runSections(program, state, stored, scripts)
  const replies: (FlatReply | Publication)[] = []
  const messages = new ScriptMessages()
  let { entry, isWritten, hits, misses } = state
  let replyBytes = 0
  const admitsSlow = scripts?.admitsSlow(program) === true
  while (state.work < scriptWorkMax) {
    const reply = applyNext(program, state, scripts, admitsSlow, messages)
    if (reply === undefined) break
    if (reply instanceof Unexecuted) return unchanged(stored, reply)
    const total = replyBytes + resultBytes(reply) + messages.bytes
    if (total > operationBytes && replies.length > 0) break
    if (messages.bytes > 0) replies.push(...messages.take())
    replies.push(reply)
    replyBytes = total
    ;({ entry, isWritten, hits, misses } = state)
  }
  if (replyBytes > program.replyBytesMax) return unchanged(stored, new Unexecuted('tooLarge', replyBytes))
  return resultOf(program, state, { entry, isWritten, hits, misses }, encodeResult(replies, replyBytes))
}

/**
 * Runs the sections of a program up to the first one that does not fit into the operation, which is undone. If that is
 * the very first, the result gives the reason.
 */
function runSections(
  program: Program,
  state: KeyState,
  stored: OperationEntry | undefined,
  scripts: ScriptRunner | undefined,
): Operated {
  const replies: (FlatReply | Publication)[] = []
  const messages = new ScriptMessages()
  const admitsSlow = scripts?.admitsSlow(program) === true
  const batch = { sets: 0, deletes: 0 }
  // The result starts with a tag.
  let replyBytes = 1
  let kept = { entry: state.entry, isWritten: false, hits: 0, misses: 0, replies: 0, replyBytes }
  const runSection = (commands: number): Unexecuted | undefined => {
    state.beginSection()
    for (let left = commands; left > 0; left--) {
      const reply = state.work < scriptWorkMax ? applyNext(program, state, scripts, admitsSlow, messages) : undefined
      if (reply === undefined || reply instanceof Unexecuted) return reply ?? Unexecuted.indivisible
      replyBytes += resultBytes(reply) + messages.bytes
      if (replyBytes > operationBytes) return Unexecuted.indivisible
      replies.push(...messages.take(), reply)
    }
    // The work of earlier sections may have made a command fail that succeeds on its own.
    if (kept.replies > 0 && state.work > scriptWorkMax) return Unexecuted.indivisible
    return replyBytes > program.replyBytesMax ? new Unexecuted('tooLarge', replyBytes) : undefined
  }
  for (let count = program.nextSection(); count > 0 && state.work < lastSectionWork; count = program.nextSection()) {
    const reason = runSection(count)
    if (reason !== undefined && kept.replies === 0) return unchanged(stored, reason)
    if (reason !== undefined) break
    const { entry, isWritten, hits, misses } = state
    if (isWritten) batch[unlessEmptyGroup(entry) === undefined ? 'deletes' : 'sets']++
    kept = { entry, isWritten: kept.isWritten || isWritten, hits, misses, replies: replies.length, replyBytes }
  }
  const result = resultOf(program, state, kept, encodeResult(replies.slice(0, kept.replies), kept.replyBytes, true))
  const isRecreated = batch.deletes > 0 && result.entry !== undefined
  return kept.isWritten ? { ...result, batch, effect: isRecreated ? 'overwrite' : undefined } : result
}

/** `kept` is the state after the last command that takes effect. */
function resultOf(
  program: Program,
  state: KeyState,
  kept: Pick<KeyState, 'entry' | 'isWritten' | 'hits' | 'misses'>,
  reply: Uint8Array,
): Operated {
  return {
    isWritten: kept.isWritten,
    entry: unlessEmptyGroup(kept.entry),
    reply,
    hits: kept.hits,
    misses: kept.misses,
    missedMembers: state.missedMembers,
    isPeek: state.isPeek,
    fullness: state.fullness,
    isGroup: program.isGroup,
    notices: state.notices && { cache: program.cache, names: state.notices },
  }
}

function internalOperationOf(request: Request): Command | undefined {
  return internalOperations.find(({ name }) => request.is(0, name))
}

function unchanged(entry: OperationEntry | undefined, reason: Unexecuted): OperationResult {
  return { isWritten: false, entry, reply: reason.encode(), hits: 0, misses: 0 }
}

/**
 * Runs the next command of a batch, and returns its reply or its error. A command that throws changes and publishes
 * nothing. Returns undefined after the last command.
 */
function applyNext(
  program: Program,
  state: KeyState,
  scripts: ScriptRunner | undefined,
  admitsSlow: boolean,
  messages: ScriptMessages,
): FlatReply | Unexecuted | undefined {
  const { entry, isWritten } = state
  try {
    const request = program.next()
    if (request === undefined) return undefined
    if (program.hasSections && request.is(0, 'watch')) return applyWatch(state, request)
    const command =
      (program.isGroup ? memberOperationOf(request) : internalOperationOf(request)) ?? dataCommandOf(request)
    if (!program.isTransaction) state.beginUnit()
    checkArity(command, request)
    if (!command.isPeek) state.isPeek = false
    if (command.script !== undefined && scripts !== undefined) {
      const reply = scripts.run(request, state, program, admitsSlow, messages)
      if (reply instanceof Unexecuted) return reply
      if (!program.isGroup) checkGroupTtl(entry, state)
      const flat = flatten(reply, program.protocol, state)
      if (messages.bytes > 0) messages.checkSize(resultBytes(flat))
      return flat
    }
    if (program.isGroup) return flatten(applyFromProgram(state, command, request), program.protocol, state)
    if (command.apply === undefined) throw new CommandError(`ERR '${command.name}' is not a command on one key`)
    const reply = command.apply(state, { command, request })
    checkGroupTtl(entry, state)
    // A command that follows a change reads a preview, which the next command may overwrite.
    if (reply instanceof Uint8Array && entry?.patch?.isUnchanged === false) return new Uint8Array(reply)
    return flatten(reply, program.protocol, state)
  } catch (error) {
    state.entry = entry
    state.isWritten = isWritten
    messages.take()
    // Charge the error to the CPU budget, because capturing its stack trace takes as long as many commands.
    state.work += 10_000
    if (error instanceof CommandError) return error
    if (error instanceof RingholdError) return commandErrorOf(error)
    throw error
  }
}
