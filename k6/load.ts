/**
 * The workload and metrics that all load scripts share: 80% reads and 20% writes over Zipf-distributed keys, at an
 * arrival rate that is independent of response times (open model). The settings and their defaults are:
 *
 *       RATE 500 requests per second   DURATION 30s      KEYS 10000      VALUE_BYTES 100
 *       MODE owner | any               P99_MS 100        VUS_MAX 200     SUMMARY k6-NAME.json
 *
 * The default of VUS_MAX is higher if 200 virtual users cannot sustain the peak rate at a latency of P99_MS.
 */
import http from 'k6/http'
import { Counter, Rate, Trend } from 'k6/metrics'
import type { Options, Scenario } from 'k6/options'
import { type Call, type Plan, planOf, type Reply, Route } from './route.ts'
import { oneOf, positiveInteger, text } from './settings.ts'
import { type SummaryData, summaryText } from './summary.ts'
import { fetchTopology } from './topology.ts'
import { zipf } from './zipf.ts'

export const rate = positiveInteger('RATE', 500)
const keys = positiveInteger('KEYS', 10_000)
const valueBytes = positiveInteger('VALUE_BYTES', 100)
export const p99Ms = positiveInteger('P99_MS', 100)
export const mode = oneOf('MODE', ['owner', 'any'])

const readShare = 0.8

const getMs = new Trend('ringhold_get_ms', true)
const setMs = new Trend('ringhold_set_ms', true)
const hits = new Rate('ringhold_hits')
const writes = new Counter('ringhold_writes')
export const failures = new Counter('ringhold_failures')

http.setResponseCallback(http.expectedStatuses(200, 201, 204, 304, 404))

/**
 * Returns the number of k6 virtual users for a peak rate. All are allocated at the start, because k6 drops requests
 * while it allocates more.
 */
export function virtualUsers(peakRate: number): { preAllocatedVUs: number } {
  return { preAllocatedVUs: positiveInteger('VUS_MAX', Math.max(200, Math.ceil((peakRate * p99Ms) / 1_000))) }
}

/** Returns a k6 scenario with a constant rate of RATE requests per second. */
export function constantRate(defaultValue = '30s'): Scenario {
  const duration = text('DURATION', defaultValue)
  return { executor: 'constant-arrival-rate', rate, timeUnit: '1s', duration, ...virtualUsers(rate) }
}

/** The latency, error and hit-ratio thresholds that a healthy fleet must meet. */
export const healthyThresholds = {
  'http_req_failed{op:get}': ['rate<0.001'],
  'http_req_failed{op:set}': ['rate<0.001'],
  'http_req_duration{op:get}': [`p(99)<${p99Ms}`],
  'http_req_duration{op:set}': [`p(99)<${p99Ms}`],
  ringhold_hits: ['rate>0.999'],
  ringhold_wrong_owner: ['count==0'],
  // k6 drops a request when no virtual user is free. Such a request has no latency, so a stall would go unnoticed.
  dropped_iterations: ['count==0'],
}

/** Returns the k6 options for a script with a single scenario. */
export function optionsOf(
  scenario: Scenario,
  thresholds: NonNullable<Options['thresholds']> = healthyThresholds,
): Options {
  return {
    setupTimeout: '5m',
    scenarios: { load: scenario },
    thresholds,
    summaryTrendStats: ['avg', 'med', 'p(90)', 'p(99)', 'max'],
    // Omit the `url` tag, which would create a time series per key. The `name` tag identifies requests instead.
    systemTags: ['status', 'method', 'name', 'error', 'error_code', 'scenario', 'expected_response'],
  }
}

/** Sends one request. By default, MODE decides whether it goes to the key's coordinator or to any node. */
export type Send = (route: Route, call: Call) => Reply

const sendOnce: Send = (route, call) => route.send(call, mode)

const value = 'v'.repeat(valueBytes)
const rankOf = zipf(keys)

/** Draws the popularity rank of a key from the Zipf distribution. */
export const randomRank = (): number => rankOf(Math.random())

export interface FillOptions {
  readonly send?: Send
  /** The longest TTL. The TTLs are spread evenly up to it, so that keys expire from the start. Default: no expiry. */
  readonly ttlMs?: number
}

/** Writes every key once so that later reads hit, and returns the routing table. */
export function fill({ send = (route, call) => route.send(call, 'owner'), ttlMs }: FillOptions = {}): Plan {
  const plan = planOf(fetchTopology())
  const route = new Route(plan)
  for (let rank = 0; rank < keys; rank++) {
    const headers = ttlMs === undefined ? {} : { 'ttl-ms': String(Math.ceil((ttlMs * (rank + 1)) / keys)) }
    send(route, { method: 'PUT', key: keyOf(rank), body: value, headers, op: 'fill', responseType: 'none' })
  }
  return plan
}

let route: Route | undefined

/** Reads or writes one key. The default key is drawn from the Zipf distribution. */
export function readOrWrite(plan: Plan, key = keyOf(randomRank()), send: Send = sendOnce): void {
  route ??= new Route(plan)
  if (Math.random() < readShare) get(route, key, send)
  else set(route, key, send)
}

/** Cache-aside access: reads a key and, on a miss, writes it with the given TTL. */
export function cacheAside(plan: Plan, ttlMs: number): void {
  route ??= new Route(plan)
  const key = keyOf(randomRank())
  if (get(route, key, sendOnce) === 404) set(route, key, sendOnce, { 'ttl-ms': String(ttlMs) })
}

function get(route: Route, key: string, send: Send): number {
  const { status, timings } = send(route, { method: 'GET', key, responseType: 'none' })
  getMs.add(timings.duration)
  if (status === 200 || status === 404) hits.add(status === 200)
  else failures.add(1, { op: 'get', status: String(status) })
  return status
}

function set(route: Route, key: string, send: Send, headers: Record<string, string> = {}): void {
  const { status, timings } = send(route, { method: 'PUT', key, body: value, headers, responseType: 'none' })
  setMs.add(timings.duration)
  if (status === 201 || status === 204) writes.add(1)
  else failures.add(1, { op: 'set', status: String(status) })
}

/** Returns the key for a popularity rank. Rank 0 is the most popular. */
export function keyOf(rank: number): string {
  return `item:${rank}`
}

/** Returns the end-of-run summary in the form that k6 writes to the terminal and to a JSON file. */
export function summarize(
  name: string,
  data: SummaryData,
  load = `values of ${valueBytes} bytes`,
): Record<string, string> {
  const way = mode === 'owner' ? 'straight to the owner' : 'through any node'
  const title = `${name}: ${rate} requests per second, ${keys} keys, ${load}, ${way}`
  return {
    stdout: summaryText(title, data),
    [text('SUMMARY', `k6-${name}.json`)]: JSON.stringify(data, null, 2),
  }
}
