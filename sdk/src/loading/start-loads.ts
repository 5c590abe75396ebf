/**
 * Starts the loads of missing keys on behalf of all callers in this process.
 *
 *       request leases ─┬─► granted ──► one call of the loader (load.ts)
 *             ▲         ├─► changed: the callers read the key again
 *             └─────────┴─◄ held by another client
 *
 * A key whose read has brought the lease (read-lease.ts) is granted from the start.
 *
 * The loader runs for the granted keys without waiting for the held ones, so overlapping batches cannot deadlock. It is
 * called again only for keys that another client held and then did not store.
 */

import { jobInFlightMax } from '../call/bursts/backlog.ts'
import type { FeatureEngine } from '../engine.ts'
import { untilDeadline } from '../time/aborts.ts'
import { Lease, sendLeases, waitMs } from './lease.ts'
import { type Load, type LoadRequest, loadMsOf, loadTogether, type MissingKey, Renewals } from './load.ts'
import { changed } from './singleflight.ts'

/** The delay before requesting a lease again, if the node replied at once that another client holds it. */
const backoffMs = 50

const absent = { type: 'absent' } as const

/** Loads the keys, and passes each result to the callers that wait for it. It never rejects. */
export async function loadAll(request: LoadRequest, keys: readonly MissingKey[]): Promise<void> {
  const { engine } = request.context
  // A load counts as a call of its own, because it goes on if its callers are served a stale value.
  engine.calls.wholeCalls.enter()
  try {
    if (keys.some(({ readLease }) => readLease?.isInFlight)) await whenReadsSettle(request, keys)
    const renewals = new Renewals(request)
    const loads: Load[] = []
    for (const key of keys) {
      const load = loadOf(engine, key)
      loads.push(load)
      if (load.lease.isRecorded) renewals.add(load)
    }
    await (loads.some(needsLease) ? leaseAndLoad : loadTogether)(request, loads, renewals)
  } finally {
    engine.calls.wholeCalls.leave()
  }
}

/**
 * Waits briefly for the reads that may still bring a lease, because a hedge or another call's read has overtaken them.
 * A lease command would find that lease held, and split a batch.
 */
async function whenReadsSettle({ context, settings }: LoadRequest, keys: readonly MissingKey[]): Promise<void> {
  const reads = keys.map(({ readLease }) => readLease?.isInFlight && readLease.whenSettled())
  const timeoutMs = Math.min(waitMs, settings.call.timeoutMs)
  const limit = { timeoutMs, executed: 'no', detail: 'a read has not brought its lease' } as const
  await untilDeadline(context.engine, Promise.all(reads), limit).catch(() => {})
}

function loadOf(engine: FeatureEngine, missing: MissingKey): Load {
  const { key, command, flight, isWritable, version, canServeStale, readLease } = missing
  const seen = version === undefined ? absent : ({ type: 'version', versions: [version] } as const)
  const lease = new Lease(engine, command, seen, readLease?.take())
  return { key, command, flight, isWritable, version, canServeStale, lease, isRenewing: false }
}

function needsLease({ isWritable, lease }: Load): boolean {
  return isWritable && !lease.isRecorded
}

/** Requests the leases that are still missing, and starts the loader after each round for the keys that are ready. */
async function leaseAndLoad(request: LoadRequest, loads: readonly Load[], renewals: Renewals): Promise<void> {
  const { engine } = request.context
  const { timeoutMs, waitsFor = 'own job' } = request.settings.call
  const call = { ...request.settings.call, timeoutMs: timeoutMs + waitMs, waitsFor }
  const loadMs = loadMsOf(request.settings)
  let open = loads
  // In a batch, the first round of lease requests returns at once, so that keys that another client is loading do not
  // delay the others.
  for (let mayWait = loads.length === 1; open.length > 0; mayWait = true) {
    const waiting = open.filter(needsLease)
    const sentMs = engine.runtime.now()
    for (const { lease, flight } of waiting) if (sentMs >= request.untilMs || !flight.mayWait) lease.stopWaiting()
    // Only the first `jobInFlightMax` lease requests may wait at the node for another client's lease. Later
    // requests are sent only after those have ended, so their waits would add up.
    const commands = waiting.map(({ lease }, at) => lease.request(loadMs, mayWait && at < jobInFlightMax))
    const refused = new Set<Load>()
    let isAnyHeld = false
    await sendLeases(engine, commands, call, (reply, at) => {
      const load = waiting[at] as Load
      const step = load.lease.answered(reply)
      isAnyHeld ||= reply === 'held'
      if (step === 'request') refused.add(load)
      if (step === 'read') load.flight.end(changed)
      if (load.lease.isRecorded) renewals.add(load)
    })
    const ready = open.filter((load) => !refused.has(load) && !load.flight.hasEnded)
    open = waiting.filter((load) => refused.has(load))
    if (ready.length > 0) void engine.calls.wholeCalls.run(() => loadTogether(request, ready, renewals))
    if (mayWait && open.length > 0 && isAnyHeld && engine.runtime.now() - sentMs < backoffMs) {
      await new Promise<void>((resolve) => engine.runtime.setTimeout(resolve, backoffMs))
    }
  }
}
