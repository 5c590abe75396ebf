/** Tests that the commands in a key batch are subject to the same settings, limits and permissions as single ones. */

import { join } from 'node:path'
import { RateLimits } from '#node/auth/principal.js'
import { runKeyBatch } from '#node/operations/key-batch.js'
import { attachKeyBatch } from '#node/operations/key-batch-request.js'
import { Executor } from '#node/replication/executor.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { commandCountOf } from '#node/replication/wire/program-head.js'
import { type Command, encodeKeyBatch, keyBatchBytesMax, keyBatchCommandsMax } from '#sdk/protocol/index.js'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { directOnly, Ringhold } from './client.ts'
import { addNode } from './in-process-fleet.ts'

const codesOf = async (calls: Promise<unknown>[]) =>
  (await Promise.allSettled(calls)).map((each) => (each.status === 'rejected' ? each.reason.code : 'ok'))

test('a has between the gets of a batch does not make the node send their value again', async (t) => {
  const node = await addNode(t, [], 'n1')
  await using client = await Ringhold.connect({ nodes: node.clientUrl, timeoutMs: patienceMs })
  const value = 'x'.repeat(0.6 * keyBatchBytesMax)
  await client.set('key', value)
  const frames = t.capture(Executor.prototype, 'begin', Executor.prototype.begin)
  // Touches with different TTLs cannot be pipelined, so the calls behind the first one travel as a batch.
  let ttlMs = 600_000
  const [touch, has] = [() => client.touch('key', { ttlMs: ttlMs++ }), () => client.has('key')]
  const get = async () => (await client.get('key')) === value
  const calls = [touch, touch, has, get, has, get, has, get, touch]
  t.strictSame(
    await Promise.all(calls.map((call) => call())),
    calls.map(() => true),
  )
  t.equal(frames().length, 2, 'the first write, and one batch')
})

test('key batches on a real node', async (t) => {
  const tokens = join(t.testdir({ tokens: 'anonymous write locked:read' }), 'tokens')
  const caches = new Map([['default', { ttlMs: 600_000, valueBytesMax: 100 }]])
  const node = await addNode(t, [], 'n1', { tokens, caches, secrets: ['a secret of this very test'] })
  const { begin } = Executor.prototype
  /** The number of commands in each frame that the node has begun to execute. */
  const counts: number[] = []
  t.capture(Executor.prototype, 'begin', function (this: Executor, ...given: Parameters<typeof begin>) {
    counts.push(commandCountOf((given[0] as NodeCommand).operation))
    return begin.apply(this, given)
  })

  for (const transport of ['stream', 'post'] as const) {
    const options = { nodes: node.clientUrl, transport, timeoutMs: patienceMs }
    const client = await Ringhold.connect(options)
    t.teardown(() => client.destroy())
    const key = transport
    // Behind a load balancer, the first calls would be retried as one batch when the client has found its route.
    if (directOnly.skip) await client.has(key)

    await t.test(
      `a command gets the cache's TTL and limit, and its error spares the others (${transport})`,
      async (t) => {
        counts.length = 0
        const calls = [client.take(key), client.set(key, 1), client.set(key, 'x'.repeat(101)), client.increment(key)]
        t.strictSame(await codesOf(calls), ['ok', 'ok', 'RINGHOLD_VALUE_TOO_LARGE', 'ok'])
        t.strictSame(counts, [1, 3])
        t.match(await client.getEntry(key), { value: 2, ttlMs: Number })
      },
    )

    await t.test(`each command counts for the rate limit (${transport})`, async (t) => {
      t.capture(RateLimits.prototype, 'takeAvailable', (_: unknown, count: number) => Math.min(count, 2))
      counts.length = 0
      const swaps = [1, 2, 3, 4, 5].flatMap((value) => [client.take(key), client.set(key, value).then(() => 'set')])
      t.strictSame(await Promise.all(swaps), [2, 'set', 1, 'set', 2, 'set', 3, 'set', 4, 'set'])
      t.strictSame(counts, [1, 3, 3, 3])
    })

    await t.test(`without the permission to write, only the reads succeed (${transport})`, async (t) => {
      const locked = await Ringhold.connect({ ...options, cache: 'locked' })
      t.teardown(() => locked.destroy())
      const calls = [locked.take(key), locked.set(key, 1), locked.get(key), locked.increment(key)]
      t.strictSame(await codesOf(calls), ['RINGHOLD_FORBIDDEN', 'RINGHOLD_FORBIDDEN', 'ok', 'RINGHOLD_FORBIDDEN'])
      t.equal(await locked.get(key), undefined)
    })
  }
})

test('a node refuses a batch that is malformed or exceeds a limit', async (t) => {
  const context = { now: 0, wallMs: 0, random: Math.random, keyHash: undefined as never, nextVersion: () => 1 }
  const run = (value: Uint8Array) => {
    const command = NodeCommand.of({ type: 'set', cache: 'default', key: Buffer.from('k'), value, contentType: '' })
    attachKeyBatch(command, undefined)
    return runKeyBatch(command.operation as Uint8Array, undefined, context)
  }
  const set = { type: 'set', cache: '', key: '', value: 'v', contentType: 'text/plain' } as const
  const valid = encodeKeyBatch([set, set])
  t.equal(run(valid).isWritten, true)
  const lists: Command[][] = [
    [],
    Array(keyBatchCommandsMax + 1).fill(set),
    [{ ...set, value: 'v'.repeat(keyBatchBytesMax) }],
    [set, { type: 'lease', cache: '', key: '', lease: 1, waitMs: 0 }],
    [{ ...set, value: valid, isBatch: true }],
  ]
  for (const request of [...lists.map(encodeKeyBatch), ...Array.from(valid, (_, length) => valid.subarray(0, length))])
    t.throws(() => run(request), { code: 'RINGHOLD_BAD_REQUEST' })
})
