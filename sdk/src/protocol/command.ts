/** Commands and outcomes: one operation and its result, as plain values. A miss is an outcome, never an error. */

/**
 * Version orders the writes of a key: a hybrid logical clock in one safe integer, (milliseconds since 2020) × 2,048 +
 * counter. Nodes issue versions, clients only compare them. Good until the year 2159.
 */
export type Version = number

/** Condition restricts a command to what the key holds now. */
export type Condition =
  | { readonly type: 'absent' }
  | { readonly type: 'present' }
  | { readonly type: 'version'; readonly versions: readonly Version[] }
  /** Holds when the key is absent, too. */
  | { readonly type: 'not-version'; readonly versions: readonly Version[] }
  /** Holds while the client has the lease of this number: nobody has written to the key or deleted it since. */
  | { readonly type: 'lease'; readonly versions: readonly [lease: number] }

/**
 * Ack is when a write is acknowledged. 'all': when every owner that is there holds it. 'one': when one node holds it, the
 * copies follow. 'none': when a node has taken the command; it is executed as with 'all', and nobody hears what became of it.
 */
export type Ack = 'all' | 'one' | 'none'

export interface GetCommand<Key = string> {
  readonly type: 'get'
  readonly cache: string
  readonly key: Key
  /** Whether the tags are wanted, too, and a value that is kept beyond its time. */
  readonly isWhole?: boolean | undefined
  /** Of a client that keeps what it reads. */
  readonly watch?: Watching | undefined
}

/** Watching is what a get says that wants to hear when its key changes. */
export interface Watching {
  /** The version that its client has the value of; 0: none. */
  readonly version: Version
  /** Where it will hear of changes; undefined: nowhere, and the get is like any other. Whoever sends it says so. */
  heardBy: object | undefined
}

/** ValueOf is a value as commands with such keys have it: nodes know bytes only, clients texts as well. */
export type ValueOf<Key> = Key extends Uint8Array ? Uint8Array : Uint8Array | string

export interface SetCommand<Key = string> {
  readonly type: 'set'
  readonly cache: string
  readonly key: Key
  /** A text stands for its bytes in UTF-8, and must be well-formed. */
  readonly value: ValueOf<Key>
  readonly contentType: string
  /** Milliseconds until the entry expires; undefined: never. */
  readonly ttlMs?: number | undefined
  /** See tags.ts; undefined: it has none. */
  readonly tags?: Uint8Array | undefined
  readonly condition?: Condition | undefined
  /** undefined: 'all'. */
  readonly ack?: Exclude<Ack, 'all'> | undefined
}

export interface DeleteCommand<Key = string> {
  readonly type: 'delete'
  readonly cache: string
  readonly key: Key
  readonly condition?: Condition | undefined
  /** undefined: 'all'. */
  readonly ack?: Exclude<Ack, 'all'> | undefined
}

/** IncrementCommand adds to a number of up to 64 bits, which lies there as decimal text. */
export interface IncrementCommand<Key = string> {
  readonly type: 'increment'
  readonly cache: string
  readonly key: Key
  readonly by: bigint
  /** What an absent key counts as before `by` is added; undefined: 0. */
  readonly initial?: bigint | undefined
  /** The least and the most that may come of it; undefined: what 64 bits have room for. */
  readonly min?: bigint | undefined
  readonly max?: bigint | undefined
  /** Of a number that is created; undefined: it never expires. One that is there keeps its time. */
  readonly ttlMs?: number | undefined
  readonly condition?: Condition | undefined
  readonly ack?: Exclude<Ack, 'all'> | undefined
}

/** TouchCommand gives an entry another time to live, and perhaps returns it. */
export interface TouchCommand<Key = string> {
  readonly type: 'touch' | 'get-and-touch'
  readonly cache: string
  readonly key: Key
  /** undefined: it never expires. */
  readonly ttlMs?: number | undefined
  /** The largest value that the caller accepts, in bytes. A larger entry is left unchanged. Default: any size. */
  readonly valueBytesMax?: number | undefined
  readonly condition?: Condition | undefined
  readonly ack?: Exclude<Ack, 'all'> | undefined
}

/** TakeCommand reads an entry and deletes it. */
export interface TakeCommand<Key = string> {
  readonly type: 'take'
  readonly cache: string
  readonly key: Key
  /** The largest value that the caller accepts, in bytes. A larger entry is left unchanged. Default: any size. */
  readonly valueBytesMax?: number | undefined
  readonly condition?: Condition | undefined
  readonly ack?: Exclude<Ack, 'all'> | undefined
}

/** LeaseCommand asks to be the only one who loads what a key lacks. */
export interface LeaseCommand<Key = string> {
  readonly type: 'lease'
  readonly cache: string
  readonly key: Key
  /** The number that the client has chosen for it. */
  readonly lease: number
  /** What the client has seen of the key. With that of its lease it prolongs or ends that one. */
  readonly condition?: Condition | undefined
  /** Milliseconds for which it is given; undefined: it ends. */
  readonly ttlMs?: number | undefined
  /** Milliseconds to wait at most where another client has it. */
  readonly waitMs: number
  /** Means nothing here: a lease has no copies. */
  readonly ack?: Exclude<Ack, 'all'> | undefined
}

/** Command is one operation. Clients know keys as text; nodes handle them as their UTF-8 bytes and make no text of them. */
export type Command<Key = string> =
  | GetCommand<Key>
  | SetCommand<Key>
  | DeleteCommand<Key>
  | IncrementCommand<Key>
  | TouchCommand<Key>
  | TakeCommand<Key>
  | LeaseCommand<Key>

/** commandTypes are the numbers of commands on the wire, from 1. They never change their meaning. */
export const commandTypes = ['get', 'set', 'delete', 'increment', 'touch', 'get-and-touch', 'take', 'lease'] as const

/** conditionOf is the condition of a command that may have one. */
export function conditionOf(command: Command<string | Uint8Array>): Condition | undefined {
  return 'condition' in command ? command.condition : undefined
}

/** Returns whether an operand of an increment needs more than 64 bits. HTTP accepts any number of up to 19 digits. */
export function isWideIncrement({ by, initial, min, max }: IncrementCommand<unknown>): boolean {
  return isWide(by) || isWide(initial) || isWide(min) || isWide(max)
}

function isWide(operand: bigint | undefined): boolean {
  return operand !== undefined && BigInt.asIntN(64, operand) !== operand
}

/** ackOf tells when a command counts as done. */
export function ackOf(command: Command<string | Uint8Array>): Ack {
  return command.type === 'get' ? 'all' : (command.ack ?? 'all')
}

/** ByteCommand is a command as a node executes it. */
export type ByteCommand = Command<Uint8Array>

export interface Hit {
  readonly type: 'hit'
  readonly value: Uint8Array
  readonly contentType: string
  readonly version: Version
  /** Milliseconds left to live; undefined: no expiry. */
  readonly ttlMs?: number | undefined
  /** See tags.ts; undefined: it has none, or nobody asked for them. */
  readonly tags?: Uint8Array | undefined
}

/** missReasons are why a key that was there is missing: room was needed, its time was over, or somebody deleted it. */
export const missReasons = ['evicted', 'expired', 'deleted'] as const
export type MissReason = (typeof missReasons)[number]

/** isMissReason tells whether something is one of them. */
export function isMissReason(text: unknown): text is MissReason {
  return (missReasons as readonly unknown[]).includes(text)
}

export interface Miss {
  readonly type: 'miss'
  /** As far as the node remembers, which is a hint; undefined: it never was there, or that is forgotten. */
  readonly reason?: MissReason | undefined
}

export interface Written {
  readonly type: 'created' | 'replaced'
  readonly version: Version
  /** How many nodes hold the write. */
  readonly copies: number
}

export interface Deleted {
  readonly type: 'deleted' | 'absent'
  /** Of the tombstone, where one was written. */
  readonly version?: Version | undefined
  /** How many nodes hold the tombstone, where one was written. */
  readonly copies?: number | undefined
}

/** Counted is what a number has become. */
export interface Counted {
  readonly type: 'counted'
  readonly value: bigint
  /** Milliseconds left to live; undefined: no expiry. */
  readonly ttlMs?: number | undefined
  readonly created: boolean
  readonly version: Version
  readonly copies: number
}

/** Accepted answers a write with `ack: 'none'`, and a lease that is given. */
export interface Accepted {
  readonly type: 'accepted'
}

/** Held says that another client has the lease. Where that one gave it up there is a miss: nothing to wait for. */
export interface Held {
  readonly type: 'held'
}

export interface ConditionFailed {
  readonly type: 'condition-failed'
  /** The version that the key has now; undefined: it is absent. */
  readonly version?: Version | undefined
}

export type Outcome = Hit | Miss | Written | Deleted | Counted | Accepted | Held | ConditionFailed

/** OutcomeOf is what a command can come to. */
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
            ? Accepted | Held | Miss | ConditionFailed
            : Hit | Miss | Written | Accepted
