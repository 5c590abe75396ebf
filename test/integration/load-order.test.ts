/** Tests that `getOrSet` neither returns nor stores invalidated values, with several clients and real nodes. */

import * as fc from 'fast-check'
import type { Cache } from '#sdk/index.js'
import { keyed } from '#support/keyed.ts'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { sampledRuns } from '../sample.ts'
import { Ringhold } from './client.ts'
import { sharedFleet } from './in-process-fleet.ts'

const keys = ['a:1', 'a:2', 'b:1'] as const
const anyKey = fc.constantFrom(...keys)
const client = fc.nat(2)
const anyStep = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({
      type: fc.constant('call' as const),
      client,
      keys: fc.uniqueArray(anyKey, { minLength: 1 }),
      ending: fc.constantFrom('value', 'value', 'error', 'timeout', 'too large'),
      hasTagsFunction: fc.boolean(),
    }),
  },
  { weight: 3, arbitrary: fc.record({ type: fc.constant('finish' as const), at: fc.nat(5) }) },
  {
    weight: 2,
    arbitrary: fc.record({
      type: fc.constantFrom('delete' as const, 'tag' as const, 'clear' as const, 'prefix' as const),
      client,
      key: anyKey,
      isAwaited: fc.boolean(),
    }),
  },
  { weight: 4, arbitrary: fc.record({ type: fc.constant('round trip' as const), client }) },
)
type Step = typeof anyStep extends fc.Arbitrary<infer T> ? T : never

/** A loaded value, with the logical time at which its loader read the source. */
interface Row {
  readonly readAt: number
  readonly padding: string
}

const valueBytesMax = 200
const failure = new Error('the source is down')

/** Runs the steps, and returns the violations. With `isStale`, each value becomes stale as soon as it is stored. */
async function violationsOf(
  caches: readonly Cache<Row>[],
  steps: readonly Step[],
  isStale: boolean,
): Promise<string[]> {
  const violations: string[] = []
  const pending: Promise<unknown>[] = []
  const gates: (() => void)[] = []
  let isFinishing = false
  let clock = 0
  /** For each key: when its source last changed, among the changes whose invalidation has been acknowledged. */
  const changedAt = new Map<string, number>()
  /** For each key: when an invalidation was last acknowledged, and when the last call that loaded a value began. */
  const invalidatedAt = new Map<string, number>()
  const loadedAt = new Map<string, number>()
  const raise = (times: Map<string, number>, key: string, at: number) =>
    times.set(key, Math.max(times.get(key) ?? 0, at))

  const call = async ({ client, keys, ending, hasTagsFunction }: Step & { type: 'call' }) => {
    const cache = caches[client] as Cache<Row>
    const begunAt = ++clock
    const floors = keys.map((key) => changedAt.get(key) ?? 0)
    const load = async (missing: readonly string[]) => {
      const row = { readAt: ++clock, padding: ending === 'too large' ? 'x'.repeat(valueBytesMax) : '' }
      if (ending === 'timeout') await new Promise(() => {})
      if (!isFinishing) await new Promise<void>((resolve) => gates.push(resolve))
      if (ending === 'error') throw failure
      if (ending === 'value') for (const key of missing) raise(loadedAt, key, begunAt)
      return missing.map(() => row)
    }
    const options = {
      loadTimeoutMs: ending === 'timeout' ? 10 : 60_000,
      ...(isStale && { ttlMs: 1, staleIfErrorMs: 60_000 }),
    }
    const [key] = keys as [string]
    try {
      const rows =
        keys.length > 1
          ? await cache.getOrSetMany(keys, keyed(load), { ...options, tags: (_row, key) => [key] })
          : [
              await cache.getOrSet(key, async () => (await load(keys))[0] as Row, {
                ...options,
                tags: hasTagsFunction ? () => keys : keys,
              }),
            ]
      for (const [at, { readAt }] of rows.entries()) {
        if (readAt < (floors[at] as number)) violations.push(`a call returned an invalidated value of ${keys[at]}`)
      }
    } catch (error) {
      if (error !== failure && !/loadTimeoutMs/.test(String(error))) violations.push(String(error))
    }
  }

  const invalidate = async ({ type, client, key }: Extract<Step, { key: string }>) => {
    const cache = caches[client] as Cache<Row>
    const prefix = { delete: key, tag: key, clear: '', prefix: key.slice(0, 2) }[type]
    const at = ++clock
    if (type === 'delete') await cache.delete(key)
    else if (type === 'tag') await cache.invalidateTag(key)
    else await cache.clear(type === 'clear' ? {} : { prefix })
    for (const each of keys.filter((each) => each.startsWith(prefix))) {
      raise(changedAt, each, at)
      raise(invalidatedAt, each, ++clock)
    }
  }

  for (const step of steps) {
    if (step.type === 'call') pending.push(call(step))
    else if (step.type === 'finish') gates.splice(step.at % (gates.length || 1), 1)[0]?.()
    else if (step.type === 'round trip') for (const key of keys) await caches[step.client]?.has(key)
    else if (step.isAwaited) await invalidate(step)
    else pending.push(invalidate(step))
  }
  isFinishing = true
  for (const open of gates) open()
  await Promise.all(pending)
  for (const key of keys) {
    const cache = caches[0] as Cache<Row>
    // A batch rejects as soon as one key fails, while its other keys may still be being stored.
    if (!isStale && (loadedAt.get(key) ?? 0) > (invalidatedAt.get(key) ?? 0)) {
      await until(() => cache.has(key), key).catch(() => violations.push(`${key} was not stored`))
    }
    const kept = await cache
      .getOrSet<Row>(key, () => Promise.reject(failure), { ttlMs: 1, staleIfErrorMs: 60_000 })
      .catch(() => undefined)
    if (kept !== undefined && kept.readAt < (changedAt.get(key) ?? 0))
      violations.push(`${key} has an invalidated value`)
  }
  return violations
}

test('no later call returns or stores an invalidated value, and undisturbed loads are stored', async (t) => {
  const nodes = await sharedFleet(2)
  const options = { nodes: nodes.map(({ clientUrl }) => clientUrl), timeoutMs: 30_000, valueBytesMax }
  const clients = await Promise.all([0, 1, 2].map(() => Ringhold.connect(options)))
  t.teardown(() => Promise.all(clients.map((each) => each.destroy())))
  let runs = 0
  const property = fc.property(
    fc.array(anyStep, { minLength: 10, maxLength: 40 }),
    fc.boolean(),
    async (steps, isStale) => {
      const name = `run-${runs++}`
      const violations = await violationsOf(
        clients.map((each) => each.cache<Row>(name)),
        steps,
        isStale,
      )
      if (violations.length > 0) throw new Error(violations.join('\n'))
    },
  )
  await t.resolves(
    fc.assert(property, {
      numRuns: sampledRuns(60),
      endOnFailure: true,
      plugins: [fc.defaultReporter({ includeErrorInReport: true })],
    }),
  )
})
