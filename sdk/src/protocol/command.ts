/**
 * Commands and their outcomes as plain objects, independent of any encoding. A cache miss is an outcome, not an error.
 */
import { hashItemEnd } from './collection-format.ts'
import type { Operation } from './operation.ts'

/**
 * A version orders the writes to a key. It is a hybrid logical clock value in one safe integer: (milliseconds since
 * 2020) × 2,048 + counter, which lasts until the year 2159. Nodes issue versions, and clients only compare them.
 */
export type Version = number

/** A precondition on the key's current state. The command is executed only if the condition holds. */
export type Condition =
  | { readonly type: 'absent' }
  | { readonly type: 'present' }
  | { readonly type: 'version'; readonly versions: readonly Version[] }
  /** Holds if the key has none of the listed versions, or does not exist. */
  | { readonly type: 'not-version'; readonly versions: readonly Version[] }
  /**
   * The condition for storing a value that was loaded under this lease id. It holds if the load has not timed out, and
   * the key has not been written or deleted since the load began.
   */
  | { readonly type: 'lease'; readonly versions: readonly [lease: number] }

/**
 * A version that no entry has. As the last one in a version condition, it makes a lease command refer to the key's turn,
 * and a write fail while a client has that turn. A node without the `turns` capability reads it as any other version,
 * so such commands are safe to forward or retry to any node: the write ignores turns, and the lease command fails.
 */
export const turnVersion: Version = Number.MAX_SAFE_INTEGER

/**
 * Another version that no entry has. As the second one in a version condition, it makes a set keep the expiry of the
 * entry that it replaces, and its stale period.
 */
export const keepExpiryVersion: Version = turnVersion - 1

/** Returns whether a set with this condition keeps the entry's expiry. */
export function keepsExpiry(condition: Condition | undefined): boolean {
  return condition?.type === 'version' && condition.versions[1] === keepExpiryVersion
}

/** Returns whether a condition ends with `turnVersion`. */
export function listsTurn(condition: Condition | undefined): boolean {
  return condition?.type === 'version' && condition.versions.at(-1) === turnVersion
}

/**
 * The acknowledgement level of a write.
 *
 *  - `'all'`: acknowledged when every available owner has stored it.
 *  - `'one'`: acknowledged when one node has stored it. Replication continues in the background.
 *  - `'none'`: acknowledged when a node has accepted the command. It is executed as with `'all'`, but the result is
 *    not reported.
 */
export type Ack = 'all' | 'one' | 'none'

/**
 * A typed operation that a client runs instead of a get or a set, and its encoded form. Its outcome is always a hit,
 * whose value is the result (see operation-result.ts).
 */
export interface TypedRequest {
  readonly operation: Operation
  readonly request: Uint8Array
}

/**
 * The key of a client option that keeps the client's single-key reads out of the nodes' hits and misses. The CLI sets
 * it to inspect a fleet. As an option of `lookup`, it does so for one read, which still protects the entry from
 * eviction, and returns no tags. It is not a public option.
 */
export const uncountedOption: unique symbol = Symbol.for('ringhold.uncounted')

export interface GetCommand<Key = string> {
  readonly type: 'get'
  readonly cache: string
  readonly key: Key
  /** Whether to also return the entry's tags, and to return a stale value instead of a miss. */
  readonly isWhole?: boolean | undefined
  /** Whether the read counts as neither a hit nor a miss: the second request of a hedged read, or an inspection. */
  readonly isDuplicate?: boolean | undefined
  /** Whether the caller does not need the value, so that a hit may have an empty one. */
  readonly omitsValue?: boolean | undefined
  /** Set by a client with a near cache, to subscribe to changes of the key. */
  readonly watch?: Watching | undefined
  /** Set by `getOrSet`, to get the key's lease with a miss. */
  readonly leasing?: Leasing | undefined
  readonly typed?: TypedRequest | undefined
}

/** The part of a get that requests the lease of a missing key. Its fields are those of a lease command. */
export interface Leasing {
  readonly lease: number
  readonly ttlMs: number
  readonly loadMs: number
  /** Called when the get is sent to a node that supports the request. Returns whether to include it. */
  send(): boolean
  /** Receives the end of each transmission of the get, even if its call has ended. 'refused' is an error reply. */
  settle(reply: Outcome | 'refused' | 'lost'): void
}

/** The part of a get that subscribes to invalidation messages for its key. */
export interface Watching {
  /** The version that the client has in its near cache, or 0 if it has none. */
  readonly version: Version
  /**
   * The invalidation stream that will report changes to the key. The transport sets it when it sends the get. If it is
   * undefined, the get does not subscribe.
   */
  heardBy: object | undefined
  /** Whether the get sends its version without subscribing, because the client revalidates on every read. */
  readonly isVersionOnly?: boolean
}

/** The value type that goes with a key type. Nodes use only bytes, while clients can also use strings. */
export type ValueOf<Key> = Key extends Uint8Array ? Uint8Array : Uint8Array | string

export interface SetCommand<Key = string> {
  readonly type: 'set'
  readonly cache: string
  readonly key: Key
  /** The value to store. A string must be well-formed UTF-16, and is stored as UTF-8. */
  readonly value: ValueOf<Key>
  readonly contentType: string
  /** Time to live in milliseconds. If undefined, the entry never expires. */
  readonly ttlMs?: number | undefined
  /** Whether an entry without `ttlMs` is exempt from the cache's default TTL. */
  readonly neverExpires?: boolean | undefined
  /** The entry's tags as encoded by `packTags`, or undefined if it has none. */
  readonly tags?: Uint8Array | undefined
  readonly condition?: Condition | undefined
  /** Acknowledgement level. Default: `'all'`. */
  readonly ack?: Exclude<Ack, 'all'> | undefined
  /** If it is present, `value` is its request, and the fields between them are not sent. */
  readonly typed?: TypedRequest | undefined
  /** Whether `value` is the request of a key batch (key-batch.ts). Of the optional fields, only `ack` is then sent. */
  readonly isBatch?: true
}

export interface DeleteCommand<Key = string> {
  readonly type: 'delete'
  readonly cache: string
  readonly key: Key
  readonly condition?: Condition | undefined
  /** Acknowledgement level. Default: `'all'`. */
  readonly ack?: Exclude<Ack, 'all'> | undefined
}

/** Atomically adds to a signed 64-bit counter, which is stored as a decimal string. */
export interface IncrementCommand<Key = string> {
  readonly type: 'increment'
  readonly cache: string
  readonly key: Key
  readonly by: bigint
  /** The starting value if the key does not exist, before `by` is added. Default: 0. */
  readonly initial?: bigint | undefined
  /** `min` and `max` bound the result, inclusively. Default: the range of a signed 64-bit integer. */
  readonly min?: bigint | undefined
  readonly max?: bigint | undefined
  /**
   * Time to live of a newly created counter, in milliseconds. Default: no expiry. An existing counter keeps its TTL.
   */
  readonly ttlMs?: number | undefined
  readonly condition?: Condition | undefined
  readonly ack?: Exclude<Ack, 'all'> | undefined
}

/** Sets a new TTL on an entry. The `get-and-touch` variant also returns the entry. */
export interface TouchCommand<Key = string> {
  readonly type: 'touch' | 'get-and-touch'
  readonly cache: string
  readonly key: Key
  /** Whether a response with a value should include the number of nodes that stored the new TTL. */
  readonly reportsCopies?: boolean | undefined
  /** The new time to live in milliseconds. If undefined, the expiry is removed. */
  readonly ttlMs?: number | undefined
  /** The largest value that the caller accepts, in bytes. A larger entry is left unchanged. Default: any size. */
  readonly valueBytesMax?: number | undefined
  readonly condition?: Condition | undefined
  readonly ack?: Exclude<Ack, 'all'> | undefined
}

/** Atomically reads and deletes an entry, like Redis `GETDEL`. */
export interface TakeCommand<Key = string> {
  readonly type: 'take'
  readonly cache: string
  readonly key: Key
  /** Whether a response with a value should include the number of nodes that recorded the delete. */
  readonly reportsCopies?: boolean | undefined
  /** The largest value that the caller accepts, in bytes. A larger entry is left unchanged. Default: any size. */
  readonly valueBytesMax?: number | undefined
  readonly condition?: Condition | undefined
  readonly ack?: Exclude<Ack, 'all'> | undefined
}

/** A renewal with this `ttlMs` gives an unused lease to its first waiter, whereas a release lets all waiters load. */
export const handOverMs = 1

/** Requests the exclusive right to load a missing value, which prevents a cache stampede. */
export interface LeaseCommand<Key = string> {
  readonly type: 'lease'
  readonly cache: string
  readonly key: Key
  /** The lease id, chosen by the client. */
  readonly lease: number
  /**
   * The precondition for granting the lease: the key must still be in the state that the client last read. To renew or
   * release a lease, the client sends a `lease` condition with its own lease id instead.
   */
  readonly condition?: Condition | undefined
  /** Duration of the lease in milliseconds. If both this and `loadMs` are undefined, the lease is released. */
  readonly ttlMs?: number | undefined
  /**
   * The time in milliseconds that the client has to load the value and store it. This limit still applies if the lease
   * expires or is released. Without `ttlMs`, the command only registers the load and requests no lease.
   */
  readonly loadMs?: number | undefined
  /** Tags as encoded by `packTags`. A `lease` condition fails if one of them was invalidated during the load. */
  readonly tags?: Uint8Array | undefined
  /** Maximum time to wait if another client holds the lease, in milliseconds. */
  readonly waitMs: number
  /** Ignored, because leases are not replicated. */
  readonly ack?: Exclude<Ack, 'all'> | undefined
}

/** One cache operation. Clients use string keys. Nodes handle keys as UTF-8 bytes and never decode them. */
export type Command<Key = string> =
  | GetCommand<Key>
  | SetCommand<Key>
  | DeleteCommand<Key>
  | IncrementCommand<Key>
  | TouchCommand<Key>
  | TakeCommand<Key>
  | LeaseCommand<Key>

/** Command names in the order of their wire codes, which start at 1. The codes never change. */
export const commandTypes = ['get', 'set', 'delete', 'increment', 'touch', 'get-and-touch', 'take', 'lease'] as const

/** Returns the command's condition, or undefined if it has none. */
export function conditionOf(command: Command<string | Uint8Array>): Condition | undefined {
  return 'condition' in command ? command.condition : undefined
}

/** Returns the typed operation that a command carries, or undefined if it is an ordinary command. */
export function typedOf(command: Command<string | Uint8Array>): TypedRequest | undefined {
  return (command as Pick<GetCommand, 'typed'>).typed
}

/** Returns the size of a request's names and values. Its head counts as overhead of the frame, like the tags of a set. */
export function elementBytesOf({ request }: TypedRequest): number {
  return request.length - hashItemEnd(request, 0)
}

/** Returns the size of the value or the elements that a command sends. It is a lower bound for a string. */
export function sentBytesOf(command: Command<string | Uint8Array>): number {
  const typed = typedOf(command)
  if (typed !== undefined) return elementBytesOf(typed)
  return command.type === 'set' ? command.value.length : 0
}

/** Returns whether an operand of an increment needs more than 64 bits. HTTP accepts any number of up to 19 digits. */
export function isWideIncrement({ by, initial, min, max }: IncrementCommand<unknown>): boolean {
  return isWide(by) || isWide(initial) || isWide(min) || isWide(max)
}

function isWide(operand: bigint | undefined): boolean {
  return operand !== undefined && BigInt.asIntN(64, operand) !== operand
}

/** Returns the command's acknowledgement level. A get counts as `'all'`. */
export function ackOf(command: Command<string | Uint8Array>): Ack {
  return command.type === 'get' ? 'all' : (command.ack ?? 'all')
}

/** A command whose key and value are bytes, as a node executes it. */
export type ByteCommand = Command<Uint8Array>

export interface Hit {
  readonly type: 'hit'
  readonly value: Uint8Array
  readonly contentType: string
  readonly version: Version
  /** Remaining time to live in milliseconds, or undefined if the entry never expires. */
  readonly ttlMs?: number | undefined
  /** The entry's tags as encoded by `packTags`. Undefined if it has none, or if they were not requested. */
  readonly tags?: Uint8Array | undefined
  /**
   * For `take` and `get-and-touch`: the number of nodes that stored the delete or the new TTL. It is present only if
   * the command requested it.
   */
  readonly copies?: number | undefined
  /** @internal Present if the client has kept the value. Unless it is undefined, it replaces the bytes in `value`. */
  readonly decoded?: unknown
}

/** The reasons why a key that once existed can be missing. */
export const missReasons = ['evicted', 'expired', 'deleted'] as const
export type MissReason = (typeof missReasons)[number]

/** Returns whether a value is one of `missReasons`. */
export function isMissReason(text: unknown): text is MissReason {
  return (missReasons as readonly unknown[]).includes(text)
}

export interface Miss {
  readonly type: 'miss'
  /**
   * A best-effort hint at why the key is missing. Undefined if it never existed, or if the node no longer remembers.
   */
  readonly reason?: MissReason | undefined
  /** Whether the get has been granted the lease that it requested. */
  readonly isLeased?: true
}

export interface Written {
  readonly type: 'created' | 'replaced'
  readonly version: Version
  /** Number of nodes that have stored the write. */
  readonly copies: number
}

export interface Deleted {
  readonly type: 'deleted' | 'absent'
  /** Version of the tombstone, if one was written. */
  readonly version?: Version | undefined
  /** Number of nodes that have stored the tombstone, if one was written. */
  readonly copies?: number | undefined
}

/** The outcome of an increment, with the counter's new value. */
export interface Counted {
  readonly type: 'counted'
  readonly value: bigint
  /** Remaining time to live in milliseconds, or undefined if the counter never expires. */
  readonly ttlMs?: number | undefined
  readonly created: boolean
  readonly version: Version
  readonly copies: number
}

/** The outcome of a write with `ack: 'none'`, or of a lease request that was granted. */
export interface Accepted {
  readonly type: 'accepted'
}

/**
 * The outcome of a lease request while another client holds the lease. If that client releases the lease without
 * storing a value, the outcome is a miss instead. A replica also declines a hedged read with this outcome.
 */
export interface LeaseHeld {
  readonly type: 'held'
}

export interface ConditionFailed {
  readonly type: 'condition-failed'
  /** The key's current version, or undefined if the key does not exist. */
  readonly version?: Version | undefined
}

export type Outcome = Hit | Miss | Written | Deleted | Counted | Accepted | LeaseHeld | ConditionFailed

/** The outcomes that a given command type can have. */
export type OutcomeOf<C extends Command<string | Uint8Array>> =
  C extends GetCommand<string | Uint8Array>
    ? Hit | Miss
    : C extends SetCommand<string | Uint8Array>
      ? Written | Accepted | ConditionFailed
      : C extends DeleteCommand<string | Uint8Array>
        ? Deleted | Accepted | ConditionFailed
        : C extends IncrementCommand<string | Uint8Array>
          ? Counted | Accepted
          : C extends LeaseCommand<string | Uint8Array>
            ? Accepted | LeaseHeld | Miss | ConditionFailed
            : Hit | Miss | Written | Accepted
