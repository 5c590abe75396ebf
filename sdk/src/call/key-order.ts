/**
 * Knows which calls on a key are in flight, and decides what becomes of a write that a later write has overtaken.
 *
 * A client pipelines its commands on one key, so B may already have been sent when a node tells the client to retry A.
 * Three things keep B from taking effect first:
 *
 *       the node          refuses B too, until the client has seen the refusal of A   (the `resume` frame)
 *       the key's queue   holds B back if it has not been sent, and retries both in order   (key-queue.ts)
 *       this file         notices if B was executed anyway, and then keeps A from undoing it
 *
 * The last case arises with older nodes, and if A fails only after the node has started to execute B.
 */
import {
  ackOf,
  type Command,
  conditionOf,
  type Deleted,
  type Outcome,
  type TouchCommand,
  type Written,
} from '../protocol/index.ts'

/**
 * Calls in flight are spread over this many lists by ring token. Different keys can share a list, which only makes
 * searching it slower.
 */
const listCount = 4_096

/** A write that a node has executed, with its outcome. */
export interface ExecutedWrite {
  readonly command: Command
  readonly outcome: Outcome
}

/** The fields of a call that `KeyOrder` reads and maintains. */
export interface OrderedCall {
  /** The position of this call in the order in which the client started its calls. */
  readonly number: number
  readonly command: Command
  /**
   * The index of the linked list of in-flight calls (chosen by ring token) that holds this call, or -1 if none does.
   */
  list: number
  previous: this | undefined
  next: this | undefined
  /** A later write to the same key that was executed while this write was still in flight. */
  overtaker: ExecutedWrite | undefined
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
    while (previous !== undefined && previous.number > call.number) {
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
      if (outcome !== undefined && hasChangedKey(call.command, outcome)) markOvertaken(call, outcome)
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

  /** Returns the other calls in flight that have the same key as this one. */
  othersOf(call: C): C[] {
    const others: C[] = []
    for (let other = this.#lasts[call.list]; other !== undefined; other = other.previous)
      if (other !== call && hasSameKey(other.command, call.command)) others.push(other)
    return others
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

/**
 * Decides what to do with a write that needs a retry, although a later write has already been executed.
 *
 * - An outcome: the later write has replaced the whole entry, so the first counts as executed just before it.
 * - `'retry'`: a retry cannot undo the later write.
 * - `'fail'`: the write must fail, because a retry would apply the two in the wrong order.
 */
export function resolveOvertaken(command: Command, later: ExecutedWrite): Outcome | 'retry' | 'fail' {
  const condition = conditionOf(command)?.type
  // A retry is harmless if the two writes commute, or if this one is conditional on a version or a lease. The later
  // write has changed the version and ended the lease, so such a condition now fails.
  if (condition === 'version' || condition === 'lease' || commutes(command, later.command)) return 'retry'
  if (!isOverwrite(command) || !isOverwrite(later.command)) return 'fail'
  if (ackOf(command) === 'none') return { type: 'accepted' }
  const { outcome } = later
  const isAckSufficient = ackOf(later.command) === 'all' || ackOf(later.command) === ackOf(command)
  if (!isAckSufficient) return 'fail'
  const { version = 1, copies = 1 } = outcome as Written | Deleted
  const existed = outcome.type === 'replaced' || outcome.type === 'deleted'
  // Report a version just below the later write's. If the caller passes it as `ifVersion`, that condition then
  // correctly fails.
  const written = { version: version - 1, copies }
  if (command.type === 'set') return { type: existed ? 'replaced' : 'created', ...written }
  return { type: existed ? 'deleted' : 'absent', ...written }
}

/** Returns whether a command leaves the same entry whatever the key held before: an unconditional set or delete. */
export function isOverwrite(command: Command): boolean {
  return (command.type === 'set' || command.type === 'delete') && command.condition === undefined
}

/** Returns whether two writes are of a kind whose order does not matter: increments, or touches with the same TTL. */
function commutes(first: Command, second: Command): boolean {
  if (first.type === 'increment') return second.type === 'increment'
  return isTouch(first) && isTouch(second) && first.ttlMs === second.ttlMs
}

function isTouch(command: Command): command is TouchCommand {
  return command.type === 'touch' || command.type === 'get-and-touch'
}

/** Marks the earlier in-flight writes to the same key as overtaken by `call`, so that their retries cannot undo it. */
function markOvertaken(call: OrderedCall, outcome: Outcome): void {
  const { command } = call
  const overtaker = { command, outcome }
  for (let other = call.previous; other !== undefined; other = other.previous) {
    if (!isWrite(other.command) || !hasSameKey(other.command, command)) continue
    const known = other.overtaker?.command
    // If `other` is already marked as overtaken, so are all earlier ones. Stopping here avoids walking the whole list
    // for a hot key.
    if (known !== undefined && (commutes(known, command) || !commutes(other.command, known))) return
    other.overtaker = overtaker
  }
}

/**
 * Returns whether a command has changed its key. A value stored by `getOrSet` does not count, so that an earlier write
 * of the application is still retried and replaces it.
 */
function hasChangedKey(command: Command, { type }: Outcome): boolean {
  return isWrite(command) && type !== 'condition-failed' && type !== 'miss' && conditionOf(command)?.type !== 'lease'
}

function hasSameKey(a: Command, b: Command): boolean {
  return a.key === b.key && a.cache === b.cache
}
