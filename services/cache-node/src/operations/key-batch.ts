/**
 * Runs a key batch (the SDK's protocol/key-batch.ts) at its key's coordinator. Each command sees the entry that the one
 * before it has left, and has the outcome and a version as if it had been sent alone. Only the last entry is stored.
 *
 * The batch stops before a command whose response does not fit, and when its CPU cost has reached that of a script.
 */
import {
  FrameReader,
  FrameWriter,
  frameFlags,
  highestLimits,
  isCommand,
  isOperation,
  keyBatchBytesMax,
  keyBatchHeadBytes,
  Names,
  needsOnlyEntry,
  type Outcome,
  RingholdError,
  resultTags,
  type Version,
  writeError,
  writeHitHead,
  writeOutcome,
} from '@ringhold/sdk/internal/protocol'
import { applyCacheSettings, type Caches } from '../config/caches.ts'
import { derive, tooLarge, type WriteEffect } from '../replication/commands/derive.ts'
import { failedCondition } from '../replication/commands/in-flight-write.ts'
import { CommandCheck } from '../replication/commands/local-execution.ts'
import type { KeyBatchContext, OperationEntry, OperationResult } from '../replication/commands/operation.ts'
import { ttlMsLeft } from '../replication/hit-sink.ts'
import { NodeCommand } from '../replication/node-command.ts'
import type { Patch } from '../replication/patch.ts'
import { commandCountOf, keyBatchAt } from '../replication/wire/program-head.ts'
import { freshOf, isStale } from '../store/content-types.ts'
import { type Entry, nowhere } from '../store/store.ts'
import { KeyState } from './key-state.ts'
import { scriptWorkMax } from './lua/limits.ts'
import { attachOperation } from './typed/commands.ts'
import { failureOf } from './typed/results.ts'
import { runTyped } from './typed/run.ts'
import { Program } from './wire/program.ts'

/** A client reads a result of this size whatever its `valueBytesMax` is, because a frame may have more overhead. */
const resultBytesMin = 65_536
const check = new CommandCheck(highestLimits)
const names = new Names()

/** The key's entry between two commands. A large value stays a patch, whose bytes are copied only on demand. */
interface BatchEntry extends Omit<Entry, 'value'> {
  readonly content: Uint8Array | Patch
}

/** The response to one command, and its write if it makes one. */
interface Step {
  readonly answer: Outcome | RingholdError
  readonly denials?: number | undefined
  readonly write?: { readonly entry: BatchEntry | undefined; readonly version: Version; readonly effect: WriteEffect }
}

/**
 * Runs a batch on a key's entry, which may be a stale value or a cached miss. Throws RINGHOLD_BAD_REQUEST if a frame is
 * malformed.
 */
export function runKeyBatch(
  bytes: Uint8Array,
  stored: OperationEntry | undefined,
  context: KeyBatchContext,
): OperationResult {
  const batch = new RunningBatch(new Program(bytes), stored, context)
  const reader = new FrameReader({ frameBytesMax: keyBatchBytesMax, fault: 'RINGHOLD_BAD_REQUEST' })
  const command = new NodeCommand()
  reader.feed(bytes.subarray(keyBatchAt(bytes) + keyBatchHeadBytes))
  for (let left = commandCountOf(bytes); left > 0; left--) {
    if (!reader.next()) throw reader.bad('the batch has fewer commands than it announces')
    const isTyped = isOperation(reader.type)
    if (!(isTyped || isCommand(reader.type)) || !needsOnlyEntry(command.read(reader, names)))
      throw reader.bad('a batch cannot contain this frame')
    if (!batch.run(command, isTyped)) break
  }
  return batch.result
}

class RunningBatch {
  readonly #context: KeyBatchContext
  readonly #cache: string
  readonly #caches: Caches
  /** The largest value that the client reads. */
  readonly #valueBytesMax: number
  readonly #writer = new FrameWriter(256)
  readonly #counts = { hits: 0, misses: 0, staleHits: 0, sets: 0, deletes: 0, denials: 0 }
  readonly #writingReads = { hits: 0, misses: 0 }
  #entry: BatchEntry | undefined
  #version: Version | undefined
  #effect: WriteEffect = 'touch'
  #fullness: number | undefined
  #work = 0
  /** The value of the latest hit in the result. */
  #returned: Uint8Array | undefined

  constructor(program: Program, stored: OperationEntry | undefined, context: KeyBatchContext) {
    const { cache, defaultTtlMs: ttlMs, valueBytesMax, replyBytesMax } = program
    this.#context = context
    this.#cache = cache
    this.#caches = new Map([[cache, { valueBytesMax, ...(ttlMs !== undefined && { ttlMs }) }]])
    this.#valueBytesMax = replyBytesMax
    this.#entry = stored && batchEntryOf(stored, stored.version as Version)
    this.#writer.u8(resultTags.present)
  }

  get result(): OperationResult {
    const { hits, misses, staleHits, sets, deletes, denials } = this.#counts
    const version = this.#version
    return {
      isWritten: version !== undefined,
      entry: this.#entry && operationEntryOf(this.#entry, this.#effect),
      reply: this.#writer.bytes.slice(),
      hits,
      misses,
      staleHits,
      writingReads: this.#writingReads,
      denials,
      fullness: this.#fullness,
      batch: version === undefined ? undefined : { version, sets, deletes },
    }
  }

  /** Runs a command and records its response. Returns false, and changes nothing, if the batch must stop before it. */
  run(command: NodeCommand, isTyped: boolean): boolean {
    if (this.#work >= scriptWorkMax) return false
    const present = this.#entry && freshOf(this.#entry, this.#context.now)
    const { answer, write, denials = 0 } = this.#attempt(command, isTyped, present)
    const isAccepted = write !== undefined && command.ack === 'none'
    if (!this.#respond(command.id, isAccepted ? { type: 'accepted' } : answer)) return false
    if (command.type === 'get') this.#countRead(command.isWhole ? this.#entry : present)
    else if (command.type === 'take' || command.type === 'get-and-touch') this.#countWritingRead(answer)
    this.#counts.denials += denials
    if (write === undefined) return true
    if (write.entry !== undefined) this.#counts.sets++
    else if (present !== undefined) this.#counts.deletes++
    this.#entry = write.entry
    this.#version = write.version
    if (write.entry === undefined) this.#effect = 'overwrite'
    else if (write.effect !== 'touch' && this.#effect !== 'overwrite') this.#effect = write.effect
    if (write.effect !== 'touch' && !isTyped) this.#fullness = undefined
    return true
  }

  #countRead(entry: BatchEntry | undefined): void {
    this.#counts[entry ? 'hits' : 'misses']++
    if (entry && isStale(entry, this.#context.now)) this.#counts.staleHits++
  }

  /** Counts a `take` or `get-and-touch`. An error or a failed condition is neither a hit nor a miss. */
  #countWritingRead(answer: Step['answer']): void {
    if (answer instanceof RingholdError) return
    if (answer.type === 'hit') this.#writingReads.hits++
    else if (answer.type === 'miss') this.#writingReads.misses++
  }

  #attempt(command: NodeCommand, isTyped: boolean, present: BatchEntry | undefined): Step {
    command.cache = this.#cache
    command.valueBytesMax = this.#valueBytesMax
    try {
      if (isTyped) return this.#operate(command, present)
      if (command.type === 'get') return { answer: this.#read(command, command.isWhole ? this.#entry : present) }
      check.checkWrite(applyCacheSettings(this.#caches, command))
      const failed = failedCondition(command, (command.condition?.type === 'version' ? this.#entry : present)?.version)
      if (failed !== undefined) return { answer: failed }
      const isOverwrite = command.type === 'set' || command.type === 'delete'
      return isOverwrite ? this.#overwrite(command, present) : this.#modify(command, present)
    } catch (error) {
      if (error instanceof RingholdError) return { answer: error }
      throw error
    }
  }

  #read({ isWhole, omitsValue }: NodeCommand, entry: BatchEntry | undefined): Outcome {
    if (entry === undefined) return { type: 'miss', reason: this.#version ? 'deleted' : this.#context.missReason }
    const { content, contentType, version, expiresAt, tags } = entry
    // A repeated value takes no bytes, and an empty one in between would make the next get send it again.
    const isOmitted = omitsValue && (content.length !== this.#returned?.length || bytesOf(content) !== this.#returned)
    if (!isOmitted && content.length > this.#valueBytesMax) throw tooLarge(content.length, this.#valueBytesMax)
    const value = isOmitted ? new Uint8Array(0) : bytesOf(content)
    const ttlMs = ttlMsLeft(expiresAt, this.#context.now)
    return { type: 'hit', value, contentType, version, ttlMs, tags: isWhole ? tags : undefined }
  }

  #overwrite({ type, value, contentType, ttlMs, tags }: NodeCommand, present: BatchEntry | undefined): Step {
    const version = this.#context.nextVersion()
    if (type === 'delete') {
      const answer: Outcome = { type: present === undefined ? 'absent' : 'deleted', version, copies: 1 }
      return { answer, write: { entry: undefined, version, effect: 'update' } }
    }
    const expiresAt = ttlMs === undefined ? undefined : this.#context.now + ttlMs
    // The program may lie in a receive buffer, which is reused.
    const entry = { content: new Uint8Array(value), contentType, expiresAt, tags, version }
    const answer: Outcome = { type: present === undefined ? 'created' : 'replaced', version, copies: 1 }
    return { answer, write: { entry, version, effect: 'overwrite' } }
  }

  /** Runs an increment, a touch or a take. */
  #modify(command: NodeCommand, present: BatchEntry | undefined): Step {
    // A touch does not read the value, and a patched value is a collection or too long for a number.
    const isUnread =
      command.type === 'touch' || (command.type === 'increment' && !(present?.content instanceof Uint8Array))
    const before = present && { ...(this.#entry as BatchEntry), value: isUnread ? nowhere : bytesOf(present.content) }
    const derived = derive(command, before, this.#context.now)
    if (!('effect' in derived)) return { answer: derived }
    const { entry, effect } = derived
    const version = this.#context.nextVersion()
    const kept = effect === 'touch' ? present?.content : undefined
    return {
      answer: derived.outcome(version, 1),
      write: { entry: entry && { ...entry, content: kept ?? entry.value, version }, version, effect },
    }
  }

  #operate(command: NodeCommand, present: BatchEntry | undefined): Step {
    attachOperation(command, this.#caches)
    const program = new Program(command.operation as Uint8Array)
    const key = new KeyState(present && operationEntryOf(present, 'touch'), program, this.#context)
    const { isWritten, entry, reply, fullness, denials } = runTyped(program, key, this.#context.now)
    this.#work += key.work
    const version = isWritten ? this.#context.nextVersion() : command.isWrite ? 0 : (present?.version ?? 0)
    const hit: Outcome = { type: 'hit', value: reply, contentType: command.contentType, version }
    if (!isWritten) return { answer: failureOf(hit) ?? hit, denials }
    this.#fullness = fullness ?? this.#fullness
    const write = { entry: entry && batchEntryOf(entry, version), version, effect: entry?.effect ?? 'update' }
    return { answer: { ...hit, copies: 1 }, write }
  }

  /** Appends a response to the result. Returns false if it does not fit. */
  #respond(id: number, answer: Outcome | RingholdError): boolean {
    const writer = this.#writer
    const { length } = writer
    const bytesMax = Math.min(keyBatchBytesMax, Math.max(resultBytesMin, this.#valueBytesMax))
    if (answer instanceof RingholdError) writeError(writer, id, answer)
    else if (answer.type !== 'hit') writeOutcome(writer, id, answer)
    else if (answer.value === this.#returned) writeHitHead(writer, id, { ...answer, flags: frameFlags.version }, 0)
    else if (length + answer.value.length > bytesMax) return false
    else {
      writeOutcome(writer, id, answer)
      this.#returned = answer.value
    }
    if (writer.length <= bytesMax) return true
    writer.length = length
    return false
  }
}

function batchEntryOf(entry: OperationEntry, version: Version): BatchEntry {
  const { contentType, expiresAt, tags } = entry
  return { content: entry.patch ?? entry.value, contentType, expiresAt, tags, version }
}

function operationEntryOf({ content, contentType, expiresAt, tags }: BatchEntry, effect: WriteEffect): OperationEntry {
  return {
    contentType,
    expiresAt,
    tags,
    effect,
    valueBytes: content.length,
    patch: content instanceof Uint8Array ? undefined : content,
    get value() {
      return bytesOf(content)
    },
  }
}

function bytesOf(content: Uint8Array | Patch): Uint8Array {
  return content instanceof Uint8Array ? content : content.value
}
