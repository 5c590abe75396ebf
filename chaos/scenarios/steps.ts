/** Building blocks for scenarios: test keys, waits, restarts, background load and a check for failed operations. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Ringhold } from '@ringhold/sdk'
import { until } from '#support/until.ts'
import type { Fleet, Report } from '../fleet.ts'
import type { OpenLoad, OpenLoadOptions } from '../open-load.ts'
import type { Client, Operation } from '../operation.ts'
import type { Stage } from '../stage.ts'

const perSecond = { short: 600, long: 3_000 }

/** Returns the keys `prefix:1` to `prefix:count`. */
export function keysOf(count: number, prefix = 'key'): string[] {
  return Array.from({ length: count }, (_, at) => `${prefix}:${at + 1}`)
}

/** Waits `short` seconds in a short run and `long` seconds in a long run. */
export function wait(stage: Stage, short: number, long: number): Promise<void> {
  return pause((stage.isLong ? long : short) * 1_000)
}

/** Returns the fleet size: five nodes in a long run, and `short` nodes in a short run. */
export function sizeOf(stage: Stage, short: number): number {
  return stage.isLong ? 5 : short
}

/** Fetches the nodes' statistics, and asks again if a busy machine lets a request time out. */
export function reportsOf(fleet: Fleet): Promise<Report[]> {
  return until(() => fleet.reports(), 'the nodes report their statistics', { everyMs: 100 })
}

/** Crashes one node and starts it again, and then restarts every node in turn. The clients must be busy meanwhile. */
export async function crashAndRestartAll(
  stage: Stage,
  fleet: Fleet,
  victim: number,
  clients: readonly Ringhold[],
): Promise<void> {
  await fleet.kill(victim)
  await fleet.settle()
  const retries = clients.map((client) => client.stats().retries)
  stage.check('every client retried calls after the crash', !retries.includes(0), retries)
  fleet.spawn(victim)
  await fleet.settle()
  for (const index of fleet.nodes.keys()) {
    await fleet.node(index).end('SIGTERM')
    fleet.spawn(index)
    await fleet.settle()
  }
}

interface TrafficOptions extends Partial<OpenLoadOptions> {
  readonly keys: readonly string[]
  readonly clientOptions?: Parameters<Stage['client']>[1]
}

export interface Traffic {
  readonly load: OpenLoad
  readonly clients: readonly Client[]
  /** Stops the load and returns all operations of its clients. */
  stop(): Promise<Operation[]>
}

/** Starts a background load of 80% reads from three clients, at a rate that does not saturate two cores. */
export async function traffic(
  stage: Stage,
  fleet: Fleet,
  { clientOptions, ...options }: TrafficOptions,
): Promise<Traffic> {
  const clients = await Promise.all([1, 2, 3].map(() => stage.client(fleet.urls, clientOptions)))
  const load = stage.load({ clients, perSecond: stage.isLong ? perSecond.long : perSecond.short, ...options })
  const stop = async () => {
    await load.stop()
    return clients.flatMap(({ operations }) => operations)
  }
  return { load, clients, stop }
}

/** Checks that every operation succeeded. */
export function checkFailures(stage: Stage, operations: readonly Operation[]): void {
  const failed = operations.filter(({ result }) => result !== 'done')
  const codes = new Map<string, number>()
  for (const { code = '' } of failed) codes.set(code, (codes.get(code) ?? 0) + 1)
  const seen = { failed: failed.length, of: operations.length, codes: Object.fromEntries(codes) }
  stage.check('no operation fails', failed.length === 0, seen)
}
