/**
 * Copies keys in either direction, beside an application that changes each key first in the source, and then in the
 * target.
 *
 *      read the source ─► write if absent ─► read the source again ─► unchanged? ─► copied
 *            ▲                                                            │ no
 *            └─────────────────────── remove the own write ◄──────────────┘
 *
 * The second read sees every change that reached the target too early to affect the write. A later change finds the
 * write in the target, and replaces or deletes it.
 */
import { type ErrorCode, RingholdError } from '@ringhold/sdk/internal/protocol'
import { isContent, isSameValue, type KeyContent, type KeyValue, type LeftOut } from './key-content.ts'
import { Semaphore } from './scheduling.ts'
import type { CopyTally } from './tally.ts'

/** How often a key is copied before it fails, if it keeps changing. */
export const copyAttemptsMax = 12
/**
 * The target counts a TTL from the arrival of the write, so a TTL is shortened by this much. A write that takes longer
 * is repeated with twice the margin.
 */
export const ttlMarginMs = 250
/**
 * Repeated writes would add to the load of a slow target. After a late write, the next keys therefore start with a
 * larger margin: up to this time, and up to this share of their TTL.
 */
const startMarginMsMax = 2_000
const startMarginShare = 0.01
/** A TTL that has grown by up to this much counts as unchanged, so that a key which is touched all the time is copied. */
const extensionMsMax = 1_000
/** The allowance for the rounding of TTLs and clocks to milliseconds. */
const roundingMs = 2
/** The number of large values that are in memory at once. */
const largeCopiesMax = 8
/** The errors that concern only one key. Any other ends the command. */
const keyErrors: readonly ErrorCode[] = [
  'RINGHOLD_VALUE_TOO_LARGE',
  'RINGHOLD_BAD_VALUE',
  'RINGHOLD_BAD_TTL',
  'RINGHOLD_NOT_A_HASH',
  'RINGHOLD_NOT_A_SET',
  'RINGHOLD_CONDITION_FAILED',
]

/** A key as the source has it. `large` stands for a value that was not read, and undefined for a missing key. */
export type Reading = KeyContent | LeftOut | 'large' | undefined

export interface CopySource {
  /** May return `large` unless `allowsLarge` is set. */
  read(name: Buffer, allowsLarge: boolean): Promise<Reading>
}

export interface OwnWrite {
  /** Removes the write unless it has been replaced. With `evenIfTouched`, an entry with its value counts as the write. */
  remove(evenIfTouched: boolean): Promise<void>
}

/** `identical` and `kept` mean that the target has the key, with the same value or another. `again` is a lost race. */
export type WriteOutcome = OwnWrite | 'identical' | 'kept' | 'gone' | 'again'

export interface CopyTarget {
  /** Stores a key unless it exists. */
  add(name: Buffer, value: KeyValue, expiresAt: number | undefined): Promise<WriteOutcome>
  /** For a dry run: throws the error that `add` would give the key. */
  check(name: Buffer, value: KeyValue): void
}

export interface CopierOptions {
  readonly source: CopySource
  readonly target: CopyTarget
  readonly tally: CopyTally
  /** Returns a key's name in the target. */
  readonly rename: (name: Buffer) => Buffer
  readonly isDryRun: boolean
}

export class Copier {
  readonly #options: CopierOptions
  readonly #largeCopies = new Semaphore(largeCopiesMax)
  #running = 0
  #startMarginMs = ttlMarginMs
  #failure: { readonly error: unknown } | undefined
  #stopped: PromiseWithResolvers<void> | undefined

  constructor(options: CopierOptions) {
    this.#options = options
  }

  /** Copies a key and counts the result. `first` is a reading that the caller has just made. */
  async copy(name: Buffer, first?: Reading): Promise<void> {
    this.#running++
    try {
      if ((await this.#copy(name, first, false)) === 'large')
        await this.#largeCopies.run(() => this.#copy(name, undefined, true))
    } catch (error) {
      if (isKeyError(error)) return this.#options.tally.fail(name, error)
      this.#failure ??= { error }
      throw error
    } finally {
      if (--this.#running === 0) this.#stopped?.resolve()
    }
  }

  /** Begins no further key, and resolves when every write has been checked. */
  stop(): Promise<void> {
    this.#stopped ??= Promise.withResolvers()
    if (this.#running === 0) this.#stopped.resolve()
    return this.#stopped.promise
  }

  /** Throws the first error that has ended the copy of a key, and concerns more than that key. */
  throwIfFailed(): void {
    if (this.#failure) throw this.#failure.error
  }

  async #copy(name: Buffer, first: Reading, allowsLarge: boolean): Promise<'large' | undefined> {
    if (this.#stopped) return undefined
    const { source, target, tally, rename, isDryRun } = this.#options
    const newName = rename(name)
    let marginMs = ttlMarginMs
    for (let attempt = 0; attempt < copyAttemptsMax; attempt++) {
      const content = (attempt === 0 ? first : undefined) ?? (await source.read(name, allowsLarge))
      if (content === 'large') return content
      if (content === undefined) return void tally.count('gone')
      if (!isContent(content)) return void tally.leaveOut(name, content.leftOut)
      if (isDryRun) {
        target.check(newName, content)
        return void tally.addCopy(newName, content)
      }
      const sentAt = Date.now()
      const affordableMs = Math.floor(((content.expiresAt ?? sentAt) - sentAt) * startMarginShare)
      marginMs = Math.max(marginMs, Math.min(this.#startMarginMs, affordableMs))
      const expiresAt = content.expiresAt === undefined ? undefined : content.expiresAt - marginMs
      const write = await target.add(newName, content, expiresAt)
      if (write === 'again') continue
      if (write === 'gone') {
        // The TTL was too short for a write, but the application may have extended it since the read.
        const current = await source.read(name, allowsLarge)
        if (current !== undefined && !(isContent(current) && isSameExpiry(content, current))) continue
      }
      if (typeof write === 'string') return void tally.count(write)
      const isLate = expiresAt !== undefined && Date.now() - sentAt >= marginMs
      let current: Reading
      try {
        current = await source.read(name, allowsLarge)
      } catch (error) {
        // A write that cannot be checked might bring a deleted key back.
        await write.remove(true)
        throw error
      }
      const same = isContent(current) && isSameValue(content, current) ? current : undefined
      if (same && !isLate && isSameExpiry(content, same)) return void tally.addCopy(newName, content)
      await write.remove(same === undefined)
      if (!isLate) continue
      marginMs *= 2
      this.#startMarginMs = Math.max(this.#startMarginMs, Math.min(marginMs, startMarginMsMax))
    }
    throw keptChanging(`the key changed during each of ${copyAttemptsMax} attempts to copy it`)
  }
}

export function isKeyError(error: unknown): error is RingholdError {
  return error instanceof RingholdError && keyErrors.includes(error.code)
}

export function keptChanging(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_CONDITION_FAILED', { detail, advice: 'Run the command again when it is quieter.' })
}

function isSameExpiry({ expiresAt: before }: KeyContent, { expiresAt: after, readMs }: KeyContent): boolean {
  if (before === undefined || after === undefined) return before === after
  return before <= after + readMs + roundingMs && after <= before + extensionMsMax
}
