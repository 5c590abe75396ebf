/**
 * Leases over HTTP: of all who miss a key one loads it, in whatever language.
 *
 *      GET, ringhold-lease: 5000 ─┬─► 200: the value, perhaps after a while
 *                                 ├─► 404, ringhold-lease: 81… ─► load ─► PUT or DELETE, ringhold-lease: 81…
 *                                 └─► 404: nobody has loaded it in time
 */
import type { IncomingHttpHeaders } from 'node:http'
import { type ByteCommand, type Condition, headerNames, RingholdError } from '@ringhold/sdk/protocol'
import { quoted } from '../../net/validation-errors.ts'
import type { CommandResult } from '../../replication/commands/executor.ts'
import { conditionOf } from './preconditions.ts'

/** Longest lease, and how long a request waits for that of another. */
const leaseMsMax = 60_000
const patienceMs = 10_000
/** A node lets others wait for so long at a time. */
const waitMs = 500
/** The pause where it does not let them wait. */
const pauseMs = 50

export interface LeaseAsk {
  readonly cache: string
  readonly key: Uint8Array
  readonly leaseMs: number
  readonly execute: (command: ByteCommand) => CommandResult | Promise<CommandResult>
  /** Whether nobody waits for the answer any more. */
  readonly isOver: () => boolean
}

/** leaseMsOf reads for how long a reader wants a lease; undefined: it wants none. Throws RINGHOLD_BAD_REQUEST. */
export function leaseMsOf(headers: IncomingHttpHeaders): number | undefined {
  const ms = leaseIn(headers)
  if (ms === undefined || (ms > 0 && ms <= leaseMsMax)) return ms
  throw badLease(`of a read must be from 1 to ${leaseMsMax} milliseconds, but is ${ms}`)
}

/** leaseConditionOf is the condition that the lease which a writer names is still there. Throws RINGHOLD_BAD_REQUEST. */
export function leaseConditionOf(headers: IncomingHttpHeaders): (Condition & { readonly type: 'lease' }) | undefined {
  const lease = leaseIn(headers)
  if (lease === undefined) return undefined
  if (headers['if-match'] === undefined && headers['if-none-match'] === undefined) {
    return { type: 'lease', versions: [lease] }
  }
  throw badLease('cannot be combined with If-Match or If-None-Match')
}

/**
 * Returns the condition of an increment, touch or take: its entity tags, or else its lease. These routes accept any
 * text in the lease header, and one that is not a number matches no lease.
 */
export function changeConditionOf(headers: IncomingHttpHeaders): Condition | undefined {
  const field = headers[headerNames.lease]
  return conditionOf(headers) ?? (field ? { type: 'lease', versions: [numberIn(field)] } : undefined)
}

/** askLease returns the number of a lease; 'changed': the key is to be read again; undefined: there is none to be had. */
export async function askLease({
  cache,
  key,
  leaseMs,
  execute,
  isOver,
}: LeaseAsk): Promise<number | 'changed' | undefined> {
  const lease = 1 + Math.floor(Math.random() * (Number.MAX_SAFE_INTEGER - 1))
  const condition = { type: 'absent' } as const
  const begunAt = performance.now()
  for (let askedAt = begunAt; !isOver() && askedAt - begunAt < patienceMs; askedAt = performance.now()) {
    const { outcome } = await execute({ type: 'lease', cache, key, lease, condition, ttlMs: leaseMs, waitMs })
    if (outcome.type === 'accepted') return lease
    if (outcome.type === 'condition-failed') return 'changed'
    if (outcome.type !== 'held') return undefined
    if (performance.now() - askedAt < pauseMs) await new Promise((resolve) => setTimeout(resolve, pauseMs))
  }
  return undefined
}

function leaseIn(headers: IncomingHttpHeaders): number | undefined {
  const field = headers[headerNames.lease]
  if (field === undefined) return undefined
  const number = numberIn(field)
  if (Number.isSafeInteger(number)) return number
  throw badLease(`must be a non-negative integer below 2^53, but is ${quoted(field)}`)
}

function numberIn(field: string | string[]): number {
  return typeof field === 'string' && /^\d{1,16}$/.test(field) ? Number(field) : Number.NaN
}

function badLease(what: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_REQUEST', { detail: `the ${headerNames.lease} header ${what}` })
}
