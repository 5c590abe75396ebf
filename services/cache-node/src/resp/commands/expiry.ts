/** Expiry arguments, the conditions of `EXPIRE`, and the folding of an `EXPIRE` into a write. */
import { ttlMsMax } from '@ringhold/sdk/protocol'
import type { Change } from '../execution/updates.ts'
import { CommandError } from '../wire/errors.ts'
import { int64Max, int64Min } from '../wire/integer.ts'
import type { Call } from './command.ts'

/** How an argument gives an expiry: as a duration or as a Unix time, and in which unit. */
export interface ExpiryUnit {
  readonly isAbsolute: boolean
  readonly ms: bigint
}

/** The units by the name of their `SET` option. */
export const expiryUnits = {
  ex: { isAbsolute: false, ms: 1_000n },
  px: { isAbsolute: false, ms: 1n },
  exat: { isAbsolute: true, ms: 1_000n },
  pxat: { isAbsolute: true, ms: 1n },
} as const satisfies Record<string, ExpiryUnit>

/** The `EXPIRE` commands and their units. */
export const expireUnits: ReadonlyMap<string, ExpiryUnit> = new Map<string, ExpiryUnit>([
  ['expire', expiryUnits.ex],
  ['pexpire', expiryUnits.px],
  ['expireat', expiryUnits.exat],
  ['pexpireat', expiryUnits.pxat],
])

/**
 * The tolerance with which `EXPIREAT … GT` and `LT` compare expiry times. Nodes store a TTL instead of a Unix time, so
 * an expiry time that is read back differs by a few milliseconds from the one that was set.
 */
const sameExpiryMs = 50

export class Expiry {
  readonly isAbsolute: boolean
  readonly #ms: number

  /** Throws Redis' error if the time does not fit into 64 bits. */
  constructor({ command }: Call, amount: bigint, unit: ExpiryUnit) {
    const ms = amount * unit.ms
    const isHuge = ms > ttlMsMax && ms + (unit.isAbsolute ? 0n : BigInt(Date.now())) > int64Max
    if (isHuge || ms < int64Min) throw invalidExpiry(command.name)
    this.isAbsolute = unit.isAbsolute
    this.#ms = Number(ms)
  }

  /** Returns the TTL from now on, which is 0 or negative for a time in the past. */
  ttlMs(): number {
    return Math.min(ttlMsMax, this.isAbsolute ? this.#ms - Date.now() : this.#ms)
  }
}

/** Parses the expiry of `SET` and its relatives, which must be positive. */
export function positiveExpiry(call: Call, index: number, unit: ExpiryUnit): Expiry {
  const amount = call.integer(index)
  if (amount <= 0n) throw invalidExpiry(call.command.name)
  return new Expiry(call, amount, unit)
}

const conditions = ['nx', 'xx', 'gt', 'lt'] as const

/** The arguments of one of the `EXPIRE` commands. */
export class Expire {
  readonly expiry: Expiry
  readonly #conditions = new Set<(typeof conditions)[number]>()

  /** Throws Redis' errors for invalid arguments. */
  constructor(call: Call, unit: ExpiryUnit) {
    const { request } = call
    const given = this.#conditions
    for (let index = 3; index < request.count; index++) {
      const condition = conditions.find((word) => request.is(index, word))
      if (condition === undefined) throw new CommandError(`ERR Unsupported option ${request.text(index)}`)
      given.add(condition)
    }
    if (given.has('nx') && given.size > 1)
      throw new CommandError('ERR NX and XX, GT or LT options at the same time are not compatible')
    if (given.has('gt') && given.has('lt'))
      throw new CommandError('ERR GT and LT options at the same time are not compatible')
    this.expiry = new Expiry(call, call.integer(2), unit)
  }

  get isConditional(): boolean {
    return this.#conditions.size > 0
  }

  /**
   * Returns whether the `NX`, `XX`, `GT` and `LT` options allow changing a key with this TTL. Undefined means no
   * expiry.
   */
  allows(currentTtlMs: number | undefined): boolean {
    const given = this.#conditions
    if (currentTtlMs === undefined) return !given.has('xx') && !given.has('gt')
    const gainMs = this.expiry.ttlMs() - currentTtlMs
    const marginMs = this.expiry.isAbsolute ? sameExpiryMs : 0
    if (given.has('gt')) return gainMs > marginMs
    return given.has('lt') ? gainMs < -marginMs : !given.has('nx')
  }
}

/**
 * An `EXPIRE` inside `MULTI` that is merged (folded) into the preceding write of its key. The write then sets value and
 * TTL together, so that a crash between the two commands cannot leave the key without its TTL. If the write does not
 * set the TTL, the `EXPIRE` runs as usual.
 */
export class Fold {
  isApplied = false
  readonly #expire: Expire

  constructor(expire: Expire) {
    this.#expire = expire
  }

  /**
   * Returns the TTL that the write should set instead of `ownTtlMs`, or undefined if the `EXPIRE` would not set a TTL.
   */
  ttlMsAfter(ownTtlMs: number | undefined): number | undefined {
    const ttlMs = this.#expire.expiry.ttlMs()
    return ttlMs > 0 && this.#expire.allows(ownTtlMs) ? ttlMs : undefined
  }
}

/**
 * Returns the change with the TTL of an `EXPIRE` that follows it in the same `MULTI`, or unchanged if there is none.
 */
export function withFold(change: Change, fold: Fold | undefined): Change {
  const { entry, reply } = change
  const ttlMs = entry && fold?.ttlMsAfter(entry.ttlMs)
  if (entry === undefined || fold === undefined || ttlMs === undefined) return change
  const onCommitted = (): void => {
    fold.isApplied = true
  }
  return { entry: { ...entry, ttlMs }, reply, onCommitted }
}

function invalidExpiry(command: string): CommandError {
  return new CommandError(`ERR invalid expire time in '${command}' command`)
}
