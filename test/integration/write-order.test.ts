/** Tests that a client's commands on a key keep their order on a real node, whichever of them the node refuses. */
import { join } from 'node:path'
import * as fc from 'fast-check'
import { RateLimits } from '#node/auth/principal.js'
import { jobInFlightMax } from '#sdk/call/bursts/backlog.js'
import { type Cache, RingholdError } from '#sdk/index.js'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { Ringhold } from './client.ts'
import { addNode } from './in-process-fleet.ts'

const codes = ['QUOTA_EXCEEDED', 'OVERLOADED', 'RING_UNSETTLED', 'NOT_READY', 'WRONG_OWNER'] as const
const keys = ['a', 'b', 'c']
const types = ['set', 'add', 'delete', 'increment', 'take', 'get', 'setMany', 'deleteMany', 'getMany', 'yield'] as const
const steps = fc.array(fc.record({ type: fc.constantFrom(...types), key: fc.constantFrom(...keys) }), {
  minLength: 30,
  maxLength: 60,
})
/** What the node does with each command that it receives: undefined admits it. After the last, it admits all. */
const refusals = fc.array(fc.option(fc.constantFrom(...codes), { nil: undefined, freq: 2 }), { maxLength: 12 })

type Step = { readonly type: (typeof types)[number]; readonly key: string }

/** Starts a step's call without waiting for it, applies the step to the model, and returns both results. */
function start(cache: Cache, model: Map<string, number>, { type, key }: Step, value: number): [unknown, unknown] {
  const old = model.get(key)
  switch (type) {
    case 'set':
      model.set(key, value)
      return [cache.set(key, value).then((result) => result.stored && result.created), old === undefined]
    case 'add':
      model.set(key, old ?? value)
      return [cache.set(key, value, { ifAbsent: true }).then(({ stored }) => stored), old === undefined]
    case 'increment':
      model.set(key, (old ?? 0) + 1)
      return [cache.increment(key).then(({ value }) => value), (old ?? 0) + 1]
    case 'delete':
      return [cache.delete(key), model.delete(key)]
    case 'take':
      model.delete(key)
      return [cache.take(key), old]
    case 'setMany':
      for (const each of keys) model.set(each, value)
      return [cache.setMany(keys.map((each) => [each, value])).then(() => undefined), undefined]
    case 'deleteMany':
      return [cache.deleteMany(keys), keys.filter((each) => model.delete(each)).length]
    case 'getMany':
      return [cache.getMany(keys), keys.map((each) => model.get(each))]
    default:
      return [cache.get(key), old]
  }
}

test('the order of commands on a real node', async (t) => {
  const tokens = join(t.testdir({ tokens: 'anonymous write' }), 'tokens')
  const node = await addNode(t, [], 'n1', { tokens, secrets: ['a secret of this very test'] })
  let plan: ((typeof codes)[number] | undefined)[] = []
  // The node checks the rate limit of every command, so that check can stand for any refusal.
  t.capture(RateLimits.prototype, 'take', () => {
    const code = plan.shift()
    if (code !== undefined) throw new RingholdError(`RINGHOLD_${code}`)
  })

  for (const transport of ['stream', 'post'] as const) {
    const patient = { timeoutMs: patienceMs, connectTimeoutMs: patienceMs }
    await using client = await Ringhold.connect({ nodes: node.clientUrl, transport, ...patient })

    await t.test(`calls that are not awaited give the results of awaited ones (${transport})`, async (t) => {
      const cache = client.cache(transport)
      const model = new Map<string, number>()
      const property = fc.property(steps, fc.nat(30), refusals, async (steps, admitted, refusals) => {
        plan = [...Array<undefined>(admitted), ...refusals]
        const results: [unknown, unknown][] = []
        for (const [at, step] of [...steps, { type: 'getMany', key: '' } as const].entries()) {
          if (step.type === 'yield') await new Promise((resolve) => setImmediate(resolve))
          results.push(start(cache, model, step, at * 100))
        }
        const actual = await Promise.all(results.map(([call]) => call))
        return t.strictSame(
          actual,
          results.map(([, expected]) => expected),
        )
      })
      await fc.assert(property, { numRuns: Number(process.env.ORDER_RUNS ?? 8), endOnFailure: true })
      t.ok(client.stats().retries > 0, 'commands were refused')
    })

    await t.test(
      `a call does not overtake a key that waits for its turn in a large batch (${transport})`,
      async (t) => {
        const cache = client.cache(`large-${transport}`)
        const many = Array.from({ length: jobInFlightMax + 3 }, (_, at) => `key-${at}`)
        const [read, set, deleted] = many.slice(-3) as [string, string, string]
        const [, value] = await Promise.all([
          cache.setMany(many.map((key) => [key, 'first'])),
          cache.get(read),
          cache.set(set, 'second'),
          cache.deleteMany([deleted]),
        ])
        t.strictSame([value, await cache.getMany([set, deleted])], ['first', ['second', undefined]])
      },
    )
  }
})
