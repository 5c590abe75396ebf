/** Tests the order of commands with a node that executes a command although it has refused an earlier one. */
import fc from 'fast-check'
import type { Test } from 'tap'
import { Ringhold, RingholdError } from '#sdk/index.js'
import { allCapabilities, capabilities } from '#sdk/protocol/index.js'
import type { TransportName } from '#sdk/transport/connection.js'
import { patienceMs } from '#support/until.js'
import { fakeFleet, testEachTransport } from '../fake-fleet.ts'

const code = 'RINGHOLD_QUOTA_EXCEEDED'

/** Connects to a node without `orderedRefusals`. The node refuses a command if the next element of `plan` is true. */
async function olderNode(t: Test, transport: TransportName) {
  const fleet = await fakeFleet(t, 1)
  const node = fleet.owner('k')
  const plan: boolean[] = []
  node.knows = allCapabilities & ~capabilities.orderedRefusals
  node.onCommand = (exchange) => {
    if (!plan.shift()) return false
    exchange.answer(new RingholdError(code))
    return true
  }
  const cache = await Ringhold.connect({ nodes: fleet.urls, transport, timeoutMs: patienceMs, hedgeAfterMs: 0 })
  t.teardown(() => cache.destroy())
  await cache.set('k', 'initial')
  return { cache, plan }
}

testEachTransport('the last of many sets and deletes wins, and all of them succeed', async (t, transport) => {
  const { cache, plan } = await olderNode(t, transport)
  const values = fc.array(fc.option(fc.nat(), { nil: undefined }), { minLength: 2, maxLength: 12 })
  const property = fc.asyncProperty(values, fc.array(fc.boolean(), { maxLength: 6 }), async (values, refusals) => {
    plan.splice(0, plan.length, ...refusals)
    const writes = values.map((value) => (value === undefined ? cache.delete('k') : cache.set('k', value)))
    const [read] = await Promise.all([cache.get('k'), ...writes])
    return t.strictSame([read, await cache.get('k')], [values.at(-1), values.at(-1)])
  })
  await fc.assert(property, { seed: 1, numRuns: 10, endOnFailure: true })
})

testEachTransport('a read that has overtaken a refused write is repeated after it', async (t, transport) => {
  const { cache, plan } = await olderNode(t, transport)
  plan.push(true)
  const [, value] = await Promise.all([cache.set('k', 'new'), cache.get('k')])
  t.equal(value, 'new')
})

testEachTransport('the version of an overwritten set does not match the entry', async (t, transport) => {
  const { cache, plan } = await olderNode(t, transport)
  plan.push(true)
  const [first, second] = await Promise.all([cache.set('k', 1), cache.set('k', 2)])
  t.ok(first.stored && second.stored && first.version < second.version)
})

testEachTransport('an overtaken write fails if its retry would change the result', async (t, transport) => {
  const { cache, plan } = await olderNode(t, transport)
  plan.push(true)
  await Promise.all([t.rejects(cache.set('k', 1, { ifAbsent: true }), { code, executed: 'no' }), cache.delete('k')])
  t.equal(await cache.get('k'), undefined)
})
