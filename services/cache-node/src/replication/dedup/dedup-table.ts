/**
 * The deduplication table holds the outcomes of recent writes by their idempotency keys (client id and sequence
 * number). A write that is retried after a lost reply or a broken connection is answered from here instead of being
 * executed again.
 *
 * Entries are numbered 1, 2, 3 … in insertion order and stored in a ring buffer. They are found through hash chains
 * that link each entry to the previous one in its bucket.
 *
 * The buffer grows, up to `dedupWritesMax`, while the entry that it would overwrite is younger than `dedupWindowMs`.
 * For writes that leave the window or the buffer, the table keeps only each client's highest sequence number, called
 * its sequence watermark (sequence-watermarks.ts), so that their retries are refused rather than executed again. The
 * coordinator and the replicas each record a write. When ring tokens change owner, their outcomes and all sequence
 * watermarks are passed to the new coordinator.
 */
import type { Outcome, Version } from '@ringhold/sdk/internal/protocol'
import type { RetainedAccount } from '../retained-account.ts'
import type { ReplicationSettings } from '../settings.ts'
import type { TokenSet } from '../token-set.ts'
import { SavedReplies } from './saved-replies.ts'
import { SequenceWatermarks } from './sequence-watermarks.ts'

export type DedupSettings = Pick<ReplicationSettings, 'dedupWritesMax' | 'dedupWindowMs' | 'dedupHandoverMax'>

const initialSize = 256
const checkpointIntervalMs = 1_000

/**
 * The types of entry in the deduplication table, indexed by their number on the wire. 'in-flight' is a write whose
 * outcome is not known yet. 'watermark' is not a write, but the highest sequence number among a client's forgotten
 * writes. It is sent to a ring token's next coordinator. 'unchanged' is a write that found the key missing or in
 * another state than it expected. It is not sent, so that failed conditions cannot crowd executed writes out of a
 * handover. 'held' becomes 'unchanged' when the write in flight on which that result rests has been applied.
 */
export const outcomeTypes = [
  'in-flight',
  'created',
  'replaced',
  'deleted',
  'absent',
  'watermark',
  'unchanged',
  'held',
] as const
export type OutcomeType = (typeof outcomeTypes)[number]

/** Identifies a write across retries, whichever node they arrive through. */
export interface IdempotencyKey {
  /** The id of the client that sent the write. */
  readonly client: number
  /**
   * The client's sequence number for this write, which wraps around at 2^32. 0 means that the write has no idempotency
   * key.
   */
  readonly sequence: number
  /** The reply to send to a retry, if it cannot be rebuilt from the outcome type and version. */
  readonly savedReply?: Outcome | undefined
}

/** The deduplication table's record of one write. */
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
  readonly #watermarks = new SequenceWatermarks()
  /**
   * Periodic samples of the time and the latest entry number, used to find the entries that are older than the
   * deduplication window. A write's version (its hybrid clock timestamp) cannot give its age, because any peer's clock
   * can make versions jump.
   */
  readonly #checkpoints: { readonly at: number; readonly last: number }[] = []
  /** The number of the newest entry that is older than `dedupWindowMs`. */
  #lastOld = 0
  /**
   * The number of the newest entry that has aged out of the deduplication table. For entries up to this number, the
   * table keeps only each client's highest sequence number (the client's sequence watermark).
   */
  #lastRetired = 0

  constructor(settings: DedupSettings, retained: RetainedAccount) {
    this.#settings = settings
    this.#sizeMax = 2 ** Math.floor(Math.log2(settings.dedupWritesMax))
    this.#size = Math.min(initialSize, this.#sizeMax)
    this.#replies = new SavedReplies(this.#sizeMax, retained)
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
    this.#watermarks.tick(now)
    this.#replies.forget(this.#last - this.#size)
  }

  /** Returns whether a write that is not in the table could have been executed and then dropped from it. */
  mayBeForgotten({ client, sequence }: IdempotencyKey): boolean {
    return this.#watermarks.covers(client, sequence)
  }

  /** Returns the entry number of the write with this idempotency key, or 0 if it is not in the table. */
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

  /** Returns whether the table has a write that took effect. One that changed nothing here may have done so elsewhere. */
  hasExecuted(key: IdempotencyKey): boolean {
    const number = this.find(key)
    return number !== 0 && this.typeOf(number) !== 'unchanged' && this.typeOf(number) !== 'held'
  }

  /** Returns whether an entry still waits for `complete`. */
  isPending(number: number): boolean {
    return this.typeOf(number) === 'in-flight' || this.typeOf(number) === 'held'
  }

  /** Records a write and returns its entry number. Returns 0 if the write has no idempotency key. */
  add({ client, sequence, savedReply }: IdempotencyKey, token: number, version: Version, type: OutcomeType): number {
    if (sequence === 0) return 0
    const number = ++this.#last
    if (savedReply !== undefined) this.#replies.save(number, savedReply)
    if (this.#size < this.#sizeMax && number - this.#size > this.#lastOld) this.#grow()
    if (number - this.#size > this.#lastRetired) this.#retireNext()
    const at = number & (this.#size - 1)
    const head = this.#headOf(client, sequence)
    this.#previous[at] = this.#heads[head] as number
    this.#heads[head] = number
    this.#clients[at] = client
    this.#sequences[at] = sequence
    // Prefer the version in the saved reply, because a retry must get the write's own version. On a replica, `version`
    // may belong to a later value of the key that arrived together with this reply.
    this.#versions[at] = savedReply?.type === 'counted' || savedReply?.type === 'hit' ? savedReply.version : version
    this.#tokens[at] = token
    this.#types[at] = outcomeTypes.indexOf(type)
    return number
  }

  /**
   * Records the outcome of an in-flight write. An undefined `type` means that the write failed, so a retry may execute
   * it again.
   */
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

  /**
   * Returns the deduplication state for the next coordinator of these ring tokens. The outcomes of recent writes come
   * first, from oldest to newest. Older writes are summarized at the end, as the highest sequence number of each
   * client.
   */
  exportFor(tokens: TokenSet): DedupEntry[] {
    const entries: DedupEntry[] = []
    const counts = new Map<number, number>()
    const leftOut = new SequenceWatermarks()
    for (const number of this.#numbersOf(tokens)) {
      const at = number & (this.#size - 1)
      const token = this.#tokens[at] as number
      const version = this.#versions[at] as number
      const sequence = this.#sequences[at] as number
      const type = this.typeOf(number)
      if (sequence === 0 || type === 'in-flight' || type === 'unchanged' || type === 'held') continue
      const client = this.#clients[at] as number
      const count = counts.get(token) ?? 0
      if (count === this.#settings.dedupHandoverMax) {
        leftOut.raise(client, sequence)
        continue
      }
      counts.set(token, count + 1)
      entries.push({ client, sequence, token, version, type, savedReply: this.savedReplyOf(number) })
    }
    return [...entries.reverse(), ...watermarkEntries(this.#watermarks), ...watermarkEntries(leftOut)]
  }

  /**
   * Returns the numbers of the entries of some ring tokens, newest first. This loop scans the whole table, so it makes
   * no calls and has a function of its own, which V8 compiles quickly.
   */
  #numbersOf({ bits }: TokenSet): number[] {
    const numbers: number[] = []
    const [tokens, mask] = [this.#tokens, this.#size - 1]
    const forgotten = Math.max(this.#lastOld, this.#last - this.#size)
    for (let number = this.#last; number > forgotten; number--) {
      const token = tokens[number & mask] as number
      if ((bits[token >>> 3] as number) & (1 << (token & 7))) numbers.push(number)
    }
    return numbers
  }

  /**
   * Imports the deduplication state from a ring token's previous coordinator. The state lists the outcomes of recent
   * writes. Older writes are summarized as the highest sequence number of each client.
   */
  importEntries(others: readonly DedupEntry[]): void {
    for (const other of others) {
      if (other.type === 'watermark') this.#watermarks.raise(other.client, other.sequence)
      else if (!this.hasExecuted(other)) this.add(other, other.token, other.version, other.type)
    }
  }

  #retireNext(): void {
    const at = ++this.#lastRetired & (this.#size - 1)
    const sequence = this.#sequences[at] as number
    if (sequence !== 0) this.#watermarks.raise(this.#clients[at] as number, sequence)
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

/**
 * Shortens a list of deduplication entries that does not fit into a peer message. The older half of the writes is
 * summarized as the highest sequence number of each client. The receiver then refuses retries of those writes instead
 * of executing them again.
 */
export function halved(entries: readonly DedupEntry[]): DedupEntry[] {
  const outcomes = entries.filter(({ type }) => type !== 'watermark')
  if (outcomes.length === 0) return entries.slice(Math.ceil(entries.length / 2))
  const older = outcomes.splice(0, Math.ceil(outcomes.length / 2))
  const watermarks = new SequenceWatermarks()
  for (const { client, sequence } of [...entries.filter(({ type }) => type === 'watermark'), ...older]) {
    watermarks.raise(client, sequence)
  }
  return [...outcomes, ...watermarkEntries(watermarks)]
}

function watermarkEntries(watermarks: SequenceWatermarks): DedupEntry[] {
  return watermarks.all().map(({ client, sequence }) => ({ client, sequence, token: 0, version: 0, type: 'watermark' }))
}
