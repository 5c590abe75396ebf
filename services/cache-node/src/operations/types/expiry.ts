/** Expiry arguments, and the conditions of `EXPIRE`. */
import { ttlMsMax } from '@ringhold/sdk/internal/protocol'
import { int64Max, int64Min } from '../../replication/commands/counter.ts'
import type { Arguments } from '../command.ts'
import type { KeyState } from '../key-state.ts'
import { CommandError, notAnInteger } from '../wire/errors.ts'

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

/**
 * Parses an expiry argument, and returns the TTL from the Unix time `wallMs` on, which is 0 or negative for a time in
 * the past. Throws Redis' error if the time does not fit into 64 bits.
 */
function ttlMsOf({ command, request }: Arguments, index: number, unit: ExpiryUnit, wallMs: number): number {
  const amount = request.integer(index)
  if (amount === undefined) throw notAnInteger()
  const ms = amount * unit.ms
  const isHuge = ms > ttlMsMax && ms + (unit.isAbsolute ? 0n : BigInt(Math.floor(wallMs))) > int64Max
  if (isHuge || ms < int64Min) throw invalidExpiry(command.name)
  return Math.min(ttlMsMax, Number(ms) - (unit.isAbsolute ? wallMs : 0))
}

/** Parses the expiry argument of `SET` or a similar command, which must be positive, and returns its TTL. */
export function positiveTtlMs(call: Arguments, index: number, unit: ExpiryUnit, wallMs: number): number {
  const ttlMs = ttlMsOf(call, index, unit, wallMs)
  if (ttlMs + (unit.isAbsolute ? wallMs : 0) <= 0) throw invalidExpiry(call.command.name)
  return ttlMs
}

const conditions = ['nx', 'xx', 'gt', 'lt'] as const

/** The arguments of one of the `EXPIRE` commands. */
export class Expire {
  /** The new TTL, which is 0 or negative for a time in the past. */
  readonly ttlMs: number
  readonly #isAbsolute: boolean
  readonly #conditions: (typeof conditions)[number][] = []

  /** Throws Redis' errors for invalid arguments. `wallMs` is the current Unix time. */
  constructor(call: Arguments, unit: ExpiryUnit, wallMs: number) {
    const { request } = call
    const given = this.#conditions
    for (let index = 3; index < request.count; index++) {
      const condition = conditions.find((word) => request.is(index, word))
      if (condition === undefined) throw new CommandError(`ERR Unsupported option ${request.text(index)}`)
      if (!given.includes(condition)) given.push(condition)
    }
    if (given.includes('nx') && given.length > 1)
      throw new CommandError('ERR NX and XX, GT or LT options at the same time are not compatible')
    if (given.includes('gt') && given.includes('lt'))
      throw new CommandError('ERR GT and LT options at the same time are not compatible')
    this.ttlMs = ttlMsOf(call, 2, unit, wallMs)
    this.#isAbsolute = unit.isAbsolute
  }

  /** Returns whether the `NX`, `XX`, `GT` and `LT` options allow changing a key's TTL. */
  allows({ ttlMs: currentTtlMs, hasDefaultTtl }: KeyState): boolean {
    const given = this.#conditions
    if (currentTtlMs === undefined) return !given.includes('xx') && !given.includes('gt')
    const gainMs = this.ttlMs - currentTtlMs
    const marginMs = this.#isAbsolute ? sameExpiryMs : 0
    if (given.includes('gt')) return gainMs > marginMs
    return given.includes('lt') ? gainMs < -marginMs : hasDefaultTtl || !given.includes('nx')
  }

  /**
   * Returns whether `NX` fails on a TTL that is probably the cache's default. A rate limiter always asks for the
   * same window, so a remaining TTL that exceeds the window is not one that the limiter has set.
   */
  isStoppedByDefaultTtl({ ttlMs = 0, hasDefaultTtl, settings: { defaultTtlMs = 0 } }: KeyState): boolean {
    const isLonger = ttlMs > Math.max(0, this.ttlMs) + sameExpiryMs
    return isLonger && ttlMs <= defaultTtlMs && !hasDefaultTtl && this.#conditions.includes('nx')
  }
}

function invalidExpiry(command: string): CommandError {
  return new CommandError(`ERR invalid expire time in '${command}' command`)
}
