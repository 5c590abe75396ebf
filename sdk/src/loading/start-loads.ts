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
 *
 * A call's loader starts before that call ends, or never, because the application may then change the variables that
 * the loader reads. If the call has ended, the load passes to a call that waits for it, with that call's loader and
 * options. Without such a call, the load is abandoned, and its lease goes to the first client that waits for it.
 */

import { jobInFlightMax } from '../call/bursts/backlog.ts'
import type { FeatureEngine } from '../engine.ts'
import { RingholdError, type Version } from '../protocol/index.ts'
import { untilDeadline } from '../time/aborts.ts'
import type { AsyncContext } from '../time/async-context.ts'
import { Lease, sendLeases, waitMs } from './lease.ts'
import {
  keysTextOf,
  knownTagsOf,
  type Load,
  type LoadRequest,
  loadMsOf,
  loadTogether,
  type MissingKey,
  Renewals,
} from './load.ts'
import type { ReloadWait } from './reload-wait.ts'
import { abandoned, changed, giveUpsMax } from './singleflight.ts'

/** The delay before requesting a lease again, if the node replied at once that another client holds it. */
const backoffMs = 50

const absent = { type: 'absent' } as const

/** Loads the keys, and passes each result to the callers that wait for it. It never rejects. */
export async function loadAll(
  request: LoadRequest,
  keys: readonly MissingKey[],
  reloadWait: ReloadWait | undefined,
): Promise<void> {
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
    await (loads.some(needsLease)
      ? leaseAndLoad(request, loads, renewals, reloadWait)
      : start(request, loads, renewals))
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
async function leaseAndLoad(
  request: LoadRequest,
  loads: readonly Load[],
  renewals: Renewals,
  reloadWait?: ReloadWait,
): Promise<void> {
  const { runtime } = request.context.engine
  let open = loads
  // In a batch, the first round of lease requests returns at once, so that keys that another client is loading do not
  // delay the others. So does that of a reload, whose caller is waiting for the reply.
  for (let mayWait = loads.length === 1 && reloadWait === undefined; open.length > 0; mayWait = true) {
    const sentMs = runtime.now()
    const { refused, isAnyHeld } = await leaseRound(request, open, { renewals, mayWait, reloadWait })
    reloadWait?.end()
    reloadWait = undefined
    if (mayWait && isAnyHeld && refused.length > 0 && runtime.now() - sentMs < backoffMs)
      await new Promise<void>((resolve) => runtime.setTimeout(resolve, backoffMs))
    const { awaited = [], left = [] } = Object.groupBy(refused, ({ key }) =>
      request.caller.awaits(key) ? 'awaited' : 'left',
    )
    for (const load of passOn(left, renewals, leaseAndLoad)) {
      if (staysQueued(request, load)) awaited.push(load)
      else load.flight.end(abandoned)
    }
    open = awaited
  }
}

/**
 * Returns whether a load that no call waits for keeps requesting a lease that another client holds. That spares the
 * next callers of a stale value their own requests. It must stop after a hand-over, because clients would otherwise
 * pass the lease to each other forever.
 */
function staysQueued({ context: { engine, loads } }: LoadRequest, { canServeStale, command, version }: Load): boolean {
  return canServeStale && engine.status !== 'closing' && loads.giveUpsOf(command, version as Version) === 0
}

interface Round {
  readonly renewals: Renewals
  readonly mayWait: boolean
  readonly reloadWait: ReloadWait | undefined
}

/** Requests each missing lease once, and starts the loads that are ready then. Returns those that must ask again. */
async function leaseRound(
  request: LoadRequest,
  loads: readonly Load[],
  { renewals, mayWait, reloadWait }: Round,
): Promise<{ readonly refused: readonly Load[]; readonly isAnyHeld: boolean }> {
  const { engine } = request.context
  const { timeoutMs, waitsFor = 'own job' } = request.settings.call
  const call = { ...request.settings.call, timeoutMs: timeoutMs + waitMs, waitsFor }
  const loadMs = loadMsOf(request.settings)
  const waiting = loads.filter(needsLease)
  const isOverdue = engine.runtime.now() >= request.untilMs
  for (const { lease, flight } of waiting) if (isOverdue || !flight.mayWait) lease.stopWaiting()
  // Only the first `jobInFlightMax` lease requests may wait at the node for another client's lease. Later
  // requests are sent only after those have ended, so their waits would add up.
  const commands = waiting.map(({ lease }, at) => lease.request(loadMs, mayWait && at < jobInFlightMax))
  const unready = new Set(waiting)
  const startReady = () => {
    const ready = loads.filter((load) => !unready.has(load) && !load.flight.hasStarted && !load.flight.hasEnded)
    if (ready.length > 0) void engine.calls.wholeCalls.run(() => start(request, ready, renewals))
  }
  if (reloadWait !== undefined) reloadWait.startGranted = startReady
  let isAnyHeld = false
  await sendLeases(engine, commands, call, (reply, at) => {
    const load = waiting[at] as Load
    const step = load.lease.answered(reply)
    reloadWait?.restart()
    isAnyHeld ||= reply === 'held'
    if (step !== 'request') unready.delete(load)
    if (step === 'read') load.flight.end(changed)
    if (load.lease.isRecorded) renewals.add(load)
  })
  startReady()
  return { refused: [...unready], isAnyHeld }
}

/** Calls the loader of the request, or, if its call has ended, those of the calls that wait for the loads. */
function start(request: LoadRequest, loads: readonly Load[], renewals: Renewals): Promise<void> {
  if (!request.caller.hasEnded) {
    for (const { command, version } of loads) if (version !== undefined) request.context.loads.forgetGiveUps(command)
    return loadTogether(request, loads, renewals)
  }
  giveUp(request, passOn(loads, renewals, takeOver))
  return Promise.resolve()
}

/** Starts loads whose leases another call has requested. That call's `loadTimeoutMs` may have been shorter. */
function takeOver(request: LoadRequest, loads: readonly Load[], renewals: Renewals): Promise<void> {
  const { context, settings } = request
  const recorded = loads.filter(({ lease }) => lease.isRecorded)
  for (const load of recorded) renewals.add(load)
  const extensions = recorded.map(({ lease }) => lease.extension(loadMsOf(settings)))
  void sendLeases(context.engine, extensions, settings.call)
  return start(request, loads, renewals)
}

/**
 * Passes each load to the first call that still waits for it, which goes on with `resume` in its own async context.
 * Returns the loads for which no call waits.
 */
function passOn(loads: readonly Load[], renewals: Renewals, resume: typeof start): Load[] {
  const unwanted: Load[] = []
  const takers = new Map<LoadRequest, { readonly context: AsyncContext; readonly loads: Load[] }>()
  for (const load of loads) {
    renewals.delete(load)
    const { flight } = load
    const standby = flight.standbys?.values().find(({ request, key }) => request.caller.awaits(key))
    if (standby === undefined) {
      unwanted.push(load)
      continue
    }
    const { request, context, canServeStale } = standby
    const taker = takers.get(request) ?? { context, loads: [] }
    takers.set(request, taker)
    taker.loads.push({ ...load, canServeStale, isRenewing: false })
    flight.tags = knownTagsOf(request.settings)
  }
  for (const [request, taker] of takers) {
    const { wholeCalls } = request.context.engine.calls
    void taker.context.runInAsyncScope(() => wholeCalls.run(() => resume(request, taker.loads, new Renewals(request))))
  }
  return unwanted
}

/** Ends loads that were ready too late for any call, and hands their leases to the other clients. */
function giveUp({ context, settings }: LoadRequest, loads: readonly Load[]): void {
  const { engine } = context
  const handOvers = loads.filter(({ lease }) => lease.isRecorded).map(({ lease }) => lease.handOver())
  void sendLeases(engine, handOvers, settings.call)
  const stuck: Load[] = []
  for (const load of loads) {
    load.flight.end(abandoned)
    if (load.canServeStale && context.loads.noteGiveUp(load.command, load.version as Version)) stuck.push(load)
  }
  if (stuck.length === 0) return
  engine.events.fail(
    new RingholdError('RINGHOLD_LOAD_NOT_STORED', {
      detail: `${giveUpsMax} reloads of ${keysTextOf(stuck)} in a row were given up, because their calls had ended before the lease arrived`,
      advice: "The stale value stays. Find out why the key's node is slow, or replace the value with `refresh`.",
    }),
  )
}
