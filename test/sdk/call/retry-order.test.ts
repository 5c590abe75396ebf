/** Loses one attempt among the writes of a key, in virtual time. key-order.test.ts draws such cases on real sockets. */
import { isBatch } from '#sdk/call/order/key-order.js'
import type { Command } from '#sdk/protocol/index.js'
import { lockType } from '#sdk/protocol/lock.js'
import { test } from '#tap'
import { commandsOfBatch } from '../fake-session.ts'
import { virtualClient } from './virtual-client.ts'

function describe(command: Command): unknown {
  if (isBatch(command)) return commandsOfBatch(command).map((part) => describe(part.command))
  return command.type === 'set' ? Number(Buffer.from(command.value).toString()) : command.type
}

/**
 * Starts the writes together, and returns those that the node has executed, in their order. A number is a set. A key
 * batch appears as an array.
 */
async function executedOf(
  writes: readonly (number | 'increment')[],
  lostAttempt: number,
  contentType?: string,
): Promise<unknown[]> {
  const { client, engine, node, time } = await virtualClient()
  const executed: unknown[] = []
  const submit = node.submit.bind(node)
  let attempts = 0
  node.submit = (attempt) => {
    if (++attempts === lostAttempt) node.losses = 1
    else executed.push(describe(attempt.command as Command))
    submit(attempt)
  }
  await time.until(
    Promise.all(
      writes.map((write) => (write === 'increment' ? client.increment('k') : client.set('k', write, { contentType }))),
    ),
  )
  await time.until(engine.destroy())
  return executed
}

test('a write of another kind does not overtake the retry of a set', async (t) => {
  t.strictSame(await executedOf([1, 'increment'], 1), [1, 'increment'])
})

test('a write of another kind does not overtake the retry of a set with which it has waited', async (t) => {
  const writes = ['increment', 1, 'increment'] as const
  t.strictSame(await executedOf(writes, 2), ['increment', [1, 'increment']], 'in a key batch')
  t.strictSame(await executedOf(writes, 2, lockType), writes, "a lock's set, which cannot join a batch")
})

test('a lost set is not retried after a later one has been executed', async (t) => {
  t.strictSame(await executedOf([1, 2], 1), [2])
})
