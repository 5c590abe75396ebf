/**
 * The deduplication table holds the outcomes of recent writes by their idempotency keys. A write that is retried after
 * a lost reply or a broken connection is answered from here instead of being executed again.
 *
 *      numbers    1, 2, 3 …                in the order in which they were noted; the last ones are kept, in a ring
 *      chains     head ─► number ─► number of the one before with the same head …
 *
 * The ring grows while the entry that it would overwrite is younger than `dedupWindowMs`, up to `dedupWritesMax`. A
 * write that leaves the window or the ring raises the floor of its client (sequence-floors.ts), so that its retry is
 * refused and never taken for a new write. The coordinator and the replicas each note a write. The reply to a claim
 * passes the outcomes of its tokens, and all floors, to the next coordinator.
 */
import { capabilities, type Outcome, type Version } from '@ringhold/sdk/protocol'
import { tokenCount } from '@ringhold/sdk/ring'
import { defaultReplicationSettings, type ReplicationSettings } from '../settings.ts'
import type { TokenSet } from '../token-set.ts'
import { SavedReplies } from './saved-replies.ts'
import { SequenceFloors } from './sequence-floors.ts'

export type DedupSettings = Pick<
  ReplicationSettings,
  'dedupWritesMax' | 'dedupWindowMs' | 'dedupValueBytesMax' | 'dedupHandoverMax'
>

const initialSize = 256
const checkpointIntervalMs = 1_000

/** The outcomes by their numbers on the wire. 'under way' is not known yet; 'floor' carries a floor in a handover. */
export const outcomeTypes = ['under way', 'created', 'replaced', 'deleted', 'absent', 'floor'] as const
export type OutcomeType = (typeof outcomeTypes)[number]

/** Identity is what a write is known by, however often and on whatever way it comes. */
export interface IdempotencyKey {
  /** The number of the client. */
  readonly client: number
  /** Which of its writes it is; 0: it has no identity. They count up to 2^32 and begin anew. */
  readonly sequence: number
  /** What its caller hears, where that does not follow from the type and the version. */
  readonly savedReply?: Outcome | undefined
}

/** Noted is what is known of one write. */
export interface DedupEntry extends IdempotencyKey {
  readonly token: number
  readonly version: Version
  readonly type: OutcomeType
}

export class DedupTable {
  #size = initialSize
  #last = 0
  #heads = new Float64Array(initialSize)
  #previous = new Float64Array(initialSize)
  #clients = new Float64Array(initialSize)
  #sequences = new Uint32Array(initialSize)
  #versions = new Float64Array(initialSize)
  #tokens = new Uint16Array(initialSize)
  #types = new Uint8Array(initialSize)
  readonly #settings: DedupSettings
  readonly #sizeMax: number
  readonly #replies: SavedReplies
  readonly #floors = new SequenceFloors()
  /** How far the numbers had come, and when. Versions tell no age: they leap with the clock of any peer. */
  readonly #checkpoints: { readonly at: number; readonly last: number }[] = []
  /** The last number that is older than `dedupWindowMs`. */
  #lastOld = 0
  /** The last number that has raised the floor of its client. */
  #lastRetired = 0

  constructor(settings: DedupSettings = defaultReplicationSettings) {
    this.#settings = settings
    this.#sizeMax = 2 ** Math.floor(Math.log2(settings.dedupWritesMax))
    this.#size = Math.min(initialSize, this.#sizeMax)
    this.#replies = new SavedReplies(this.#sizeMax, settings.dedupValueBytesMax)
  }

  tick(now: number): void {
    const checkpoints = this.#checkpoints
    if (now - (checkpoints.at(-1)?.at ?? Number.NEGATIVE_INFINITY) >= checkpointIntervalMs)
      checkpoints.push({ at: now, last: this.#last })
    while (checkpoints[0] !== undefined && now - checkpoints[0].at >= this.#settings.dedupWindowMs) {
      this.#lastOld = checkpoints[0].last
      checkpoints.shift()
    }
    while (this.#lastRetired < this.#lastOld) this.#retireNext()
    this.#floors.tick(now)
    this.#replies.forget(this.#last - this.#size)
  }

  /** Returns whether a write that `find` does not know may have been executed all the same. */
  mayBeForgotten({ client, sequence }: IdempotencyKey): boolean {
    return this.#floors.covers(client, sequence)
  }

  /** find returns the number of a write; 0: it is not known. */
  find({ client, sequence }: IdempotencyKey): number {
    const forgotten = this.#last - this.#size
    let number = this.#heads[this.#headOf(client, sequence)] as number
    while (number > forgotten && number > 0) {
      const at = number & (this.#size - 1)
      if (this.#sequences[at] === sequence && this.#clients[at] === client) return number
      number = this.#previous[at] as number
    }
    return 0
  }

  /** note keeps a write and returns its number; 0 for one without an identity. */
  add(
    { client, sequence, savedReply: answer }: IdempotencyKey,
    token: number,
    version: Version,
    type: OutcomeType,
  ): number {
    if (sequence === 0) return 0
    const number = ++this.#last
    if (answer !== undefined) this.#replies.save(number, answer)
    if (this.#size < this.#sizeMax && number - this.#size > this.#lastOld) this.#grow()
    if (number - this.#size > this.#lastRetired) this.#retireNext()
    const at = number & (this.#size - 1)
    const head = this.#headOf(client, sequence)
    this.#previous[at] = this.#heads[head] as number
    this.#heads[head] = number
    this.#clients[at] = client
    this.#sequences[at] = sequence
    // A count may come with the copy of a later one.
    this.#versions[at] = answer?.type === 'counted' ? answer.version : version
    this.#tokens[at] = token
    this.#types[at] = outcomeTypes.indexOf(type)
    return number
  }

  /** settle says what a write came to; undefined: to nothing, and it may be executed when it comes again. */
  complete(number: number, type: OutcomeType | undefined): void {
    if (number === 0 || number <= this.#last - this.#size) return
    const at = number & (this.#size - 1)
    if (type === undefined) this.#sequences[at] = 0
    else this.#types[at] = outcomeTypes.indexOf(type)
  }

  typeOf(number: number): OutcomeType {
    return outcomeTypes[this.#types[number & (this.#size - 1)] as number] as OutcomeType
  }

  savedReplyOf(number: number): Outcome | undefined {
    return this.#replies.get(number, this.versionOf(number))
  }

  versionOf(number: number): Version {
    return this.#versions[number & (this.#size - 1)] as number
  }

  /** Returns what the next coordinator of these tokens needs: their recent outcomes, oldest first, and the floors. */
  exportFor(tokens: TokenSet): DedupEntry[] {
    const entries: DedupEntry[] = []
    const counts = new Uint32Array(tokenCount)
    const leftOut = new SequenceFloors()
    const forgotten = Math.max(this.#lastOld, this.#last - this.#size)
    // Tens of thousands are looked at for a few: it is asked seldom, so that the engine hardly gets to know the loop.
    for (let number = this.#last; number > forgotten; number--) {
      const at = number & (this.#size - 1)
      const token = this.#tokens[at] as number
      if (!tokens.has(token)) continue
      const version = this.#versions[at] as number
      const sequence = this.#sequences[at] as number
      const type = this.typeOf(number)
      if (sequence === 0 || type === 'under way') continue
      const client = this.#clients[at] as number
      if (counts[token] === this.#settings.dedupHandoverMax) {
        leftOut.raise(client, sequence)
        continue
      }
      counts[token] = (counts[token] as number) + 1
      entries.push({ client, sequence, token, version, type, savedReply: this.savedReplyOf(number) })
    }
    return [...entries.reverse(), ...floorEntries(this.#floors), ...floorEntries(leftOut)]
  }

  /** learn takes over what another node knows. */
  importEntries(others: readonly DedupEntry[]): void {
    for (const other of others) {
      if (other.type === 'floor') this.#floors.raise(other.client, other.sequence)
      else if (this.find(other) === 0) this.add(other, other.token, other.version, other.type)
    }
  }

  #retireNext(): void {
    const at = ++this.#lastRetired & (this.#size - 1)
    const sequence = this.#sequences[at] as number
    if (sequence !== 0) this.#floors.raise(this.#clients[at] as number, sequence)
  }

  #headOf(client: number, sequence: number): number {
    return ((client | 0) + sequence) & (this.#size - 1)
  }

  #grow(): void {
    const before = this.#size
    const copyOf = <A extends Float64Array | Uint32Array | Uint16Array | Uint8Array>(from: A, to: A): A => {
      for (let number = Math.max(1, this.#last - before); number < this.#last; number++) {
        to[number & (2 * before - 1)] = from[number & (before - 1)] as number
      }
      return to
    }
    const size = 2 * before
    this.#clients = copyOf(this.#clients, new Float64Array(size))
    this.#sequences = copyOf(this.#sequences, new Uint32Array(size))
    this.#versions = copyOf(this.#versions, new Float64Array(size))
    this.#tokens = copyOf(this.#tokens, new Uint16Array(size))
    this.#types = copyOf(this.#types, new Uint8Array(size))
    this.#size = size
    this.#heads = new Float64Array(size)
    this.#previous = new Float64Array(size)
    for (let number = Math.max(1, this.#last - before); number < this.#last; number++) {
      const at = number & (size - 1)
      const head = this.#headOf(this.#clients[at] as number, this.#sequences[at] as number)
      this.#previous[at] = this.#heads[head] as number
      this.#heads[head] = number
    }
  }
}

/** Returns the part of a handover that a peer with these capabilities can read. */
export function readableBy(peerCapabilities: number, entries: readonly DedupEntry[]): readonly DedupEntry[] {
  return (peerCapabilities & capabilities.exactReplies) === 0 ? entries.filter(({ type }) => type !== 'floor') : entries
}

/** Shortens a handover that does not fit into a message: the older half of its outcomes is replaced by floors. */
export function halved(entries: readonly DedupEntry[]): DedupEntry[] {
  const outcomes = entries.filter(({ type }) => type !== 'floor')
  if (outcomes.length === 0) return entries.slice(Math.ceil(entries.length / 2))
  const older = outcomes.splice(0, Math.ceil(outcomes.length / 2))
  const floors = new SequenceFloors()
  for (const { client, sequence } of [...entries.filter(({ type }) => type === 'floor'), ...older]) {
    floors.raise(client, sequence)
  }
  return [...outcomes, ...floorEntries(floors)]
}

function floorEntries(floors: SequenceFloors): DedupEntry[] {
  return floors.all().map(({ client, sequence }) => ({ client, sequence, token: 0, version: 0, type: 'floor' }))
}
