/**
 * Knows which calls on a key are in flight, and which of its writes may be in flight together.
 *
 * If a client pipelines the writes A and B, a node can execute B although A has failed and must be retried. The client
 * therefore pipelines only writes for which that is harmless. Any other write waits in the key's queue (key-queue.ts),
 * and the calls that have waited travel together as a key batch (key-batch.ts), whatever their kinds.
 *
 *       plain sets and deletes        A is not retried, and counts as overwritten by B
 *       increments, equal touches     A is retried, because the two commute
 *       typed operations that commute A is retried too
 */
import {
  ackOf,
  type Command,
  conditionOf,
  type Deleted,
  type IncrementCommand,
  keyBatchBytesMax,
  keyBatchCommandsMax,
  needsOnlyEntry,
  type OperationSettings,
  type Outcome,
  type TouchCommand,
  typedOf,
  type Written,
} from '../../protocol/index.ts'

/** Calls in flight are spread over this many lists by ring token. Keys that share a list only slow its search. */
const listCount = 4_096
/**
 * A node makes a client's write wait for its earlier read, and that read for the write before it. Pipelined calls may
 * contain this many such waits. Beyond that, they travel as a batch.
 */
const nodeWaitsMax = 4
/** An upper bound for the fields of a command frame that have a fixed size. */
const fixedFrameBytes = 96

/** The fields of a waiting call that decide which calls leave a key's queue together. */
export interface WaitingCall {
  readonly command: Command
  readonly mayJoinBatch: boolean
}

/** The fields of a call that `KeyOrder` reads and maintains. */
export interface OrderedCall {
  /** The position among the client's calls. A key batch has the number of its first member, and precedes that. */
  readonly number: number
  readonly command: Command
  /** The index of the list of calls in flight that holds this call, or -1 if none does. */
  list: number
  previous: this | undefined
  next: this | undefined
  /** The outcome of a later set or delete of the same key, which was executed while this one was still in flight. */
  readonly overwrittenBy: Outcome | undefined
  overwrite(later: Outcome): void
}

/**
 * The calls in flight, in doubly linked lists by ring token, each sorted by call number. Unlike a Map by key, this needs
 * no allocation and no hashing for a call.
 */
export class KeyOrder<C extends OrderedCall> {
  readonly #lasts = new Array<C | undefined>(listCount).fill(undefined)

  add(call: C, token: number): void {
    const list = token % listCount
    let previous = this.#lasts[list]
    let next: C | undefined
    while (previous !== undefined && previous.number >= call.number) {
      next = previous
      previous = previous.previous
    }
    call.list = list
    call.previous = previous
    call.next = next
    if (previous !== undefined) previous.next = call
    if (next === undefined) this.#lasts[list] = call
    else next.previous = call
  }

  /** Removes a call that has ended. `outcome` is the node's result, if the call got one. */
  remove(call: C, outcome: Outcome | undefined): void {
    const { list, previous, next } = call
    if (list < 0) return
    if (previous !== undefined) {
      if (outcome !== undefined && isOverwrite(call.command)) markOverwritten(call, outcome)
      previous.next = next
    }
    if (next === undefined) this.#lasts[list] = previous
    else next.previous = previous
    call.list = -1
    call.previous = undefined
    call.next = undefined
  }

  /** Yields all calls in flight. */
  *all(): Generator<C> {
    for (const last of this.#lasts) for (let call = last; call !== undefined; call = call.previous) yield call
  }

  /** Returns the calls in flight on the key of a command. `token` is the key's ring token, or -1 if it is unknown. */
  callsOn(command: Command, token: number): C[] {
    const calls: C[] = []
    for (let call = this.#lasts[token % listCount]; call !== undefined; call = call.previous)
      if (hasSameKey(call.command, command)) calls.push(call)
    return calls
  }
}

/** Returns a unique ID for a key in a cache. It is unambiguous because cache names cannot contain a slash. */
export function keyIdOf({ cache, key }: { readonly cache: string; readonly key: string }): string {
  return `${cache}/${key}`
}

/** Returns whether a command can change its key's entry. A lease request cannot. */
export function isWrite({ type }: { readonly type: string }): boolean {
  return type !== 'get' && type !== 'lease'
}

/** Returns whether a command leaves the same entry whatever the key held before: an unconditional set or delete. */
export function isOverwrite(command: Command): boolean {
  const isPlain = command.type === 'set' ? command.typed === undefined && !command.isBatch : command.type === 'delete'
  return isPlain && conditionOf(command) === undefined
}

/**
 * Returns whether two writes of a key may be in flight together. The relation is symmetric and transitive, so a write
 * needs to be compared with only one of those in flight.
 */
export function canPipeline(first: Command, second: Command): boolean {
  if (conditionOf(first) !== undefined || conditionOf(second) !== undefined) return false
  // The reply to the second write may have to stand for both, so it must promise as much.
  if (isOverwrite(first)) return isOverwrite(second) && ackOf(first) === ackOf(second)
  const [one, other] = [typedOf(first), typedOf(second)]
  if (one !== undefined) return other !== undefined && operationsCommute(one.operation, other.operation)
  if (first.type === 'increment') return second.type === 'increment' && commute(first, second)
  return isTouch(first) && isTouch(second) && first.ttlMs === second.ttlMs
}

/** Returns whether a new call is a write that must wait for the writes in flight on its key, which has no queue yet. */
export function mustWait(call: OrderedCall): boolean {
  const earlier = call.previous !== undefined && isWrite(call.command) ? writeBefore(call) : undefined
  return earlier !== undefined && !canPipeline(earlier.command, call.command)
}

/** Returns whether a new write could be pipelined, but would cost a round trip of its own between two nodes. */
export function isSlowIfPipelined(call: OrderedCall): boolean {
  const { command } = call
  if (!isWrite(command)) return false
  if (isTouch(command)) return writeBefore(call) !== undefined
  let waits = 0
  let isAfterRead = false
  for (let other = call.previous; other !== undefined && waits <= nodeWaitsMax; other = other.previous) {
    if (other.command.type === 'lease' || !hasSameKey(other.command, command)) continue
    const isRead = other.command.type === 'get'
    if (!isRead && isAfterRead) waits++
    else if (!isRead && waits === 0) return false
    isAfterRead = isRead
  }
  return waits > nodeWaitsMax
}

/** Returns how many of a key's calls can be pipelined: all before the first write that conflicts with an earlier one. */
export function runLengthOf(calls: Iterable<WaitingCall>): number {
  let length = 0
  let first: Command | undefined
  for (const { command } of calls) {
    // Not even a read follows a batch, because it would overtake the members that the node does not run.
    if (first !== undefined && (isBatch(first) || (isWrite(command) && !canPipeline(first, command)))) break
    if (isWrite(command)) first ??= command
    length++
  }
  return length
}

/**
 * Returns the first of a key's waiting calls that fit into a batch, or none if pipelining them is at least as fast.
 * `needsPeer` says whether the key's writes pass through a second node.
 */
export function batchOf<C extends WaitingCall>(waiting: Iterable<C>, needsPeer: boolean): C[] {
  const members: C[] = []
  let [bytes, touches, waits] = [0, 0, 0]
  let next: C | undefined
  for (const call of waiting) {
    if (call.command.type === 'lease') continue
    bytes += batchedBytesOf(call)
    if (bytes > keyBatchBytesMax) next = call
    if (next !== undefined || members.length === keyBatchCommandsMax) break
    if (isTouch(call.command)) touches++
    if (isWrite(call.command) && members.at(-1)?.command.type === 'get') waits++
    members.push(call)
  }
  const runLength = runLengthOf(next === undefined ? members : [...members, next])
  const isRunSlow = needsPeer && (touches > 1 || waits > nodeWaitsMax)
  return members.length > runLength || (isRunSlow && members.length === runLength) ? members : []
}

/** Returns an upper bound for a call's size in a batch, which is infinite if it cannot join one. */
export function batchedBytesOf({ command, mayJoinBatch }: WaitingCall): number {
  if (!mayJoinBatch || isBatch(command) || !needsOnlyEntry(command)) return Number.POSITIVE_INFINITY
  const condition = conditionOf(command)
  const bytes =
    fixedFrameBytes + (condition !== undefined && 'versions' in condition ? 8 * condition.versions.length : 0)
  if (command.type !== 'set') return bytes + (typedOf(command)?.request.length ?? 0)
  return bytes + Buffer.byteLength(command.value) + command.contentType.length + (command.tags?.length ?? 0)
}

export function versionOf(outcome: Outcome): number | undefined {
  return 'version' in outcome ? outcome.version : undefined
}

export function isBatch(command: Command): boolean {
  return command.type === 'set' && command.isBatch === true
}

/** Returns the outcome of a set or delete that counts as executed just before the write with the outcome `later`. */
export function overwrittenOutcome(command: Command, later: Outcome): Outcome {
  if (later.type === 'accepted') return later
  const { version = 1, copies = 1 } = later as Written | Deleted
  const existed = later.type === 'replaced' || later.type === 'deleted'
  // Report a version just below the later write's. If the caller passes it as `ifVersion`, that condition then
  // correctly fails.
  const written = { version: version - 1, copies }
  if (command.type === 'set') return { type: existed ? 'replaced' : 'created', ...written }
  return { type: existed ? 'deleted' : 'absent', ...written }
}

/** Returns whether two increments leave the same number in either order. With bounds, only equal amounts do. */
function commute(first: IncrementCommand, second: IncrementCommand): boolean {
  if (first.initial !== second.initial || first.min !== second.min || first.max !== second.max) return false
  // The increment that creates the counter decides whether it expires.
  if ((first.ttlMs === undefined) !== (second.ttlMs === undefined)) return false
  return (first.min === undefined && first.max === undefined) || first.by === second.by
}

/** Returns whether two typed writes leave the same elements, expiry and tags in either order, whatever they name. */
function operationsCommute(first: OperationSettings, second: OperationSettings): boolean {
  const { type, only, ifPresent, renewTtl, ttlMs } = first
  if (type !== second.type || first.ifElement !== undefined || second.ifElement !== undefined) return false
  if (type === 'limiter.consume') {
    const { limit, periodMs, burst, cost } = first
    return limit === second.limit && periodMs === second.periodMs && burst === second.burst && cost === second.cost
  }
  if (type === 'hash.set' || (type === 'sortedSet.set' && only === undefined) || trims(first) || trims(second))
    return false
  if (only !== second.only || !ifPresent !== !second.ifPresent || !renewTtl !== !second.renewTtl) return false
  return renewTtl ? ttlMs === second.ttlMs : (ttlMs === undefined) === (second.ttlMs === undefined)
}

function trims({ keepHighest, removeBelow }: OperationSettings): boolean {
  return keepHighest !== undefined || removeBelow !== undefined
}

function isTouch(command: Command): command is TouchCommand {
  return command.type === 'touch' || command.type === 'get-and-touch'
}

/** Returns the latest of the earlier writes in flight on a call's key. */
function writeBefore({ command, previous }: OrderedCall): OrderedCall | undefined {
  let other = previous
  while (other !== undefined && !(isWrite(other.command) && hasSameKey(other.command, command))) other = other.previous
  return other
}

/** Marks the earlier writes in flight on a key as overwritten by `call`, so that their retries cannot undo it. */
function markOverwritten(call: OrderedCall, outcome: Outcome): void {
  // If a write is marked already, so are all earlier ones. Stopping there avoids walking the whole list of a hot key.
  for (let other = writeBefore(call); other !== undefined && !other.overwrittenBy; other = writeBefore(other))
    other.overwrite(outcome)
}

function hasSameKey(a: Command, b: Command): boolean {
  return a.key === b.key && a.cache === b.cache
}
