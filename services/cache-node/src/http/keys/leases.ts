/**
 * Leases over HTTP prevent a cache stampede for clients in any language. Of all clients that miss a key, one gets the
 * lease and loads the value while the others wait.
 *
 *      GET, ringhold-lease: 5000 ─┬─► 200: the value, possibly after waiting for another client
 *                                 ├─► 404, ringhold-lease: 81… ─► load ─► PUT or DELETE, ringhold-lease: 81…
 *                                 └─► 404: no client loaded the value in time
 */
import { randomInt } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import { type ByteCommand, type Condition, headerNames, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { FastifyReply } from 'fastify'
import { quoted } from '../../net/validation-errors.ts'
import type { CommandResult } from '../../replication/executor.ts'
import { ignoredHeader, warn } from '../inputs/warnings.ts'
import { conditionOf } from './preconditions.ts'

/** The longest lease that a client may request for loading a missing key. */
export const leaseMsMax = 60_000
const timeoutMs = 10_000
/** The long-poll time of one lease request: how long the coordinator may wait for another client's lease to end. */
const waitMs = 500
/** The backoff between attempts when the coordinator answers without waiting. */
const backoffMs = 50

export interface HttpLeaseRequest {
  readonly cache: string
  readonly key: Uint8Array
  readonly leaseMs: number
  readonly execute: (command: ByteCommand) => CommandResult | Promise<CommandResult>
  /** Returns whether the client has disconnected. */
  readonly isAbandoned: () => boolean
}

/**
 * Returns the lease duration that a read requests, or undefined for none. Throws RINGHOLD_BAD_REQUEST if it is invalid.
 */
export function leaseMsOf(headers: IncomingHttpHeaders): number | undefined {
  const ms = leaseIn(headers)
  if (ms === undefined || (ms > 0 && ms <= leaseMsMax)) return ms
  throw badLease(`of a read must be from 1 to ${leaseMsMax} milliseconds, but is ${ms}`)
}

/**
 * Returns a write condition that requires the lease in the request's lease header to be still held. Returns undefined
 * without that header. Throws RINGHOLD_BAD_REQUEST if the header is invalid or is combined with other preconditions.
 */
export function leaseConditionOf(headers: IncomingHttpHeaders): (Condition & { readonly type: 'lease' }) | undefined {
  const lease = leaseIn(headers)
  if (lease === undefined) return undefined
  return soleCondition(headers, lease)
}

/**
 * Returns the write condition of an increment, touch or take request. Unlike in `leaseConditionOf`, a malformed lease
 * header gives a condition that always fails, and an empty one is ignored.
 */
export function changeConditionOf({ request: { headers }, raw }: FastifyReply): Condition | undefined {
  const field = headers[headerNames.lease]
  if (field === '') warn(raw, ignoredHeader(headerNames.lease, 'it is empty'))
  return field ? soleCondition(headers, numberIn(field)) : conditionOf(headers)
}

function soleCondition(headers: IncomingHttpHeaders, lease: number): Condition & { readonly type: 'lease' } {
  if (headers['if-match'] === undefined && headers['if-none-match'] === undefined)
    return { type: 'lease', versions: [lease] }
  throw badLease('cannot be combined with If-Match or If-None-Match')
}

/**
 * Tries to acquire the lease on a missing key. Returns the lease ID, 'changed' if the key should be read again, or
 * undefined if no lease could be acquired in time.
 */
export async function acquireLease({
  cache,
  key,
  leaseMs,
  execute,
  isAbandoned: isOver,
}: HttpLeaseRequest): Promise<number | 'changed' | undefined> {
  const lease = randomInt(1, 2 ** 48)
  const condition = { type: 'absent' } as const
  const begunAt = performance.now()
  for (let attemptedAt = begunAt; !isOver() && attemptedAt - begunAt < timeoutMs; attemptedAt = performance.now()) {
    const { outcome } = await execute({ type: 'lease', cache, key, lease, condition, ttlMs: leaseMs, waitMs })
    if (outcome.type === 'accepted') return lease
    if (outcome.type === 'condition-failed') return 'changed'
    if (outcome.type !== 'held') return undefined
    if (performance.now() - attemptedAt < backoffMs) await new Promise((resolve) => setTimeout(resolve, backoffMs))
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
