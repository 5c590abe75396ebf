/**
 * Outcomes: what became of the last writes, by the identity of each. One that comes again, because its answer was lost or its
 * connection broke, is answered from here, and not executed again.
 *
 *      numbers    1, 2, 3 …                in the order in which they were noted; the last ones are kept, in a ring
 *      chains     head ─► number ─► number of the one before with the same head …
 *
 * It grows while what it would overwrite is younger than `keptMs`, up to `outcomesMax`. Whoever executes a write notes it,
 * and so does whoever gets its copy; answers to claims pass on what was noted of the tokens.
 */
import type { Outcome, Version } from '@ringhold/sdk/protocol'
import { tokenCount } from '@ringhold/sdk/ring'
import { KeptAnswers } from './kept-answers.ts'
import type { TokenSet } from './token-set.ts'

/** outcomesMax is how many are kept at most; they take 40 bytes each. */
export const outcomesMax = 262_144
/** keptMs is for how long they are kept as long as there is room. */
export const keptMs = 10_000
/** handedOverMax is how many go along with a token, the newest: its commands wait meanwhile. */
export const handedOverMax = 16_384
const sizeAtFirst = 256
const markEveryMs = 1_000

/** outcomeTypes are the numbers of what writes come to; 'under way' before that is known. */
export const outcomeTypes = ['under way', 'created', 'replaced', 'deleted', 'absent'] as const
export type OutcomeType = (typeof outcomeTypes)[number]

/** Identity is what a write is known by, however often and on whatever way it comes. */
export interface Identity {
  /** The number of the client. */
  readonly client: number
  /** Which of its writes it is; 0: it has no identity. They count up to 2^32 and begin anew. */
  readonly sequence: number
  /** What its caller hears, where that does not follow from the type and the version. */
  readonly answer?: Outcome | undefined
}

/** Noted is what is known of one write. */
export interface Noted extends Identity {
  readonly token: number
  readonly version: Version
  readonly type: OutcomeType
}

export class Outcomes {
  #size = sizeAtFirst
  #last = 0
  #heads = new Float64Array(sizeAtFirst)
  #before = new Float64Array(sizeAtFirst)
  #clients = new Float64Array(sizeAtFirst)
  #sequences = new Uint32Array(sizeAtFirst)
  #versions = new Float64Array(sizeAtFirst)
  #tokens = new Uint16Array(sizeAtFirst)
  #types = new Uint8Array(sizeAtFirst)
  readonly #answers = new KeptAnswers(outcomesMax)
  /** How far the numbers had come, and when. Versions tell no age: they leap with the clock of any peer. */
  readonly #marks: { readonly at: number; readonly last: number }[] = []
  /** The last number that is older than `keptMs`. */
  #lastOld = 0

  tick(now: number): void {
    const marks = this.#marks
    if (now - (marks.at(-1)?.at ?? Number.NEGATIVE_INFINITY) >= markEveryMs) marks.push({ at: now, last: this.#last })
    while (marks[0] !== undefined && now - marks[0].at >= keptMs) {
      this.#lastOld = marks[0].last
      marks.shift()
    }
    this.#answers.forget(this.#last - this.#size)
  }

  /** find returns the number of a write; 0: it is not known. */
  find({ client, sequence }: Identity): number {
    const forgotten = this.#last - this.#size
    let number = this.#heads[this.#headOf(client, sequence)] as number
    while (number > forgotten && number > 0) {
      const at = number & (this.#size - 1)
      if (this.#sequences[at] === sequence && this.#clients[at] === client) return number
      number = this.#before[at] as number
    }
    return 0
  }

  /** note keeps a write and returns its number; 0 for one without an identity. */
  note({ client, sequence, answer }: Identity, token: number, version: Version, type: OutcomeType): number {
    if (sequence === 0) return 0
    const number = ++this.#last
    if (answer !== undefined) this.#answers.keep(number, answer)
    if (this.#size < outcomesMax && number - this.#size > this.#lastOld) this.#grow()
    const at = number & (this.#size - 1)
    const head = this.#headOf(client, sequence)
    this.#before[at] = this.#heads[head] as number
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
  settle(number: number, type: OutcomeType | undefined): void {
    if (number === 0 || number <= this.#last - this.#size) return
    const at = number & (this.#size - 1)
    if (type === undefined) this.#sequences[at] = 0
    else this.#types[at] = outcomeTypes.indexOf(type)
  }

  typeOf(number: number): OutcomeType {
    return outcomeTypes[this.#types[number & (this.#size - 1)] as number] as OutcomeType
  }

  answerOf(number: number): Outcome | undefined {
    return this.#answers.get(number, this.versionOf(number))
  }

  versionOf(number: number): Version {
    return this.#versions[number & (this.#size - 1)] as number
  }

  /** of lists what is known of tokens, of young writes that are done, the oldest first. */
  of(tokens: TokenSet): Noted[] {
    const noted: Noted[] = []
    const counts = new Uint16Array(tokenCount)
    const forgotten = Math.max(this.#lastOld, this.#last - this.#size)
    // Tens of thousands are looked at for a few: it is asked seldom, so that the engine hardly gets to know the loop.
    for (let number = this.#last; number > forgotten; number--) {
      const at = number & (this.#size - 1)
      const token = this.#tokens[at] as number
      if (!tokens.has(token) || counts[token] === handedOverMax) continue
      const version = this.#versions[at] as number
      const sequence = this.#sequences[at] as number
      const type = this.typeOf(number)
      if (sequence === 0 || type === 'under way') continue
      const client = this.#clients[at] as number
      counts[token] = (counts[token] as number) + 1
      noted.push({ client, sequence, token, version, type, answer: this.answerOf(number) })
    }
    return noted.reverse()
  }

  /** learn takes over what another node knows. */
  learn(others: readonly Noted[]): void {
    for (const other of others) {
      if (this.find(other) === 0) this.note(other, other.token, other.version, other.type)
    }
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
    this.#before = new Float64Array(size)
    for (let number = Math.max(1, this.#last - before); number < this.#last; number++) {
      const at = number & (size - 1)
      const head = this.#headOf(this.#clients[at] as number, this.#sequences[at] as number)
      this.#before[at] = this.#heads[head] as number
      this.#heads[head] = number
    }
  }
}
