/** Tests the consumers that cancel a subscription from outside their loop, as GraphQL servers and streams do. */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { Readable } from 'node:stream'
import { promisify } from 'node:util'
import { Ringhold } from '#sdk/index.js'
import { patienceMs } from '#support/until.ts'
import { type Test, test } from '#tap'
import { sharedFleet } from './in-process-fleet.ts'

const done = { done: true, value: undefined }

async function clientOf(t: Test): Promise<Ringhold> {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
  const client = await Ringhold.connect({ nodes, timeoutMs: patienceMs, connectTimeoutMs: patienceMs })
  t.teardown(() => client.destroy())
  return client
}

for (const method of ['return', 'throw'] as const)
  for (const pending of [0, 1, 2])
    test(`${method} ends a subscription at once, with ${pending} pending calls of next`, async (t) => {
      const client = await clientOf(t)
      const subscription = await client.subscribe('quiet')
      const iterator = subscription[Symbol.asyncIterator]() as AsyncGenerator
      t.equal(iterator[Symbol.asyncIterator](), iterator)
      const reads = Array.from({ length: pending }, () => iterator.next())
      const cancelled = Promise.allSettled([iterator[method]('given')])
      t.equal(client.stats().pubsub.subscriptions, 0)
      t.strictSame(await cancelled, [
        method === 'return'
          ? { status: 'fulfilled', value: { done: true, value: 'given' } }
          : { status: 'rejected', reason: 'given' },
      ])
      for (const result of await Promise.all([...reads, iterator.next()])) t.strictSame(result, done)
      t.equal(await subscription.closed, undefined)
    })

test('destroying a stream that reads a subscription ends the subscription', async (t) => {
  const client = await clientOf(t)
  const stream = Readable.from(await client.subscribe('news')).resume()
  await Promise.all([once(stream, 'data'), client.publish('news', 1)])
  await once(stream.destroy(), 'close')
  t.equal(client.stats().pubsub.subscriptions, 0)
})

test('cancelling the useless iterator of a subscription with a handler leaves that open', async (t) => {
  const client = await clientOf(t)
  await (await client.subscribe('news', () => {}))[Symbol.asyncIterator]().return?.()
  t.equal(client.stats().pubsub.subscriptions, 1)
})

test('a loop reads and ends a subscription under --frozen-intrinsics', async (t) => {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
  const options = { nodes, timeoutMs: patienceMs, connectTimeoutMs: patienceMs }
  const program = `
    import { Ringhold } from ${JSON.stringify(import.meta.resolve('#sdk/index.js'))}
    const client = await Ringhold.connect(${JSON.stringify(options)})
    const subscription = await client.subscribe('frozen')
    await client.publish('frozen', 'hello')
    for await (const { value } of subscription) {
      console.log(value)
      break
    }
    console.log(client.stats().pubsub.subscriptions)
    await client.close()`
  const words = ['--frozen-intrinsics', '--input-type=module', '--eval', program]
  t.equal((await promisify(execFile)(process.execPath, words)).stdout, 'hello\n0\n')
})
