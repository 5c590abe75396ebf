/** Loses one attempt among the writes of a key, in virtual time. key-order.test.ts draws such cases on real sockets. */
import { test } from '#tap'
import { virtualClient } from './virtual-client.ts'

/** Starts the writes together, and returns those that the node has executed, in their order. A number is a set. */
async function executedOf(writes: readonly (number | 'increment')[], lostAttempt: number): Promise<unknown[]> {
  const { client, engine, node, time } = await virtualClient()
  const executed: unknown[] = []
  const submit = node.submit.bind(node)
  let attempts = 0
  node.submit = (attempt) => {
    const { command } = attempt
    if (++attempts === lostAttempt) node.losses = 1
    else executed.push(command.type === 'set' ? Number(Buffer.from(command.value).toString()) : command.type)
    submit(attempt)
  }
  await time.until(
    Promise.all(writes.map((write) => (write === 'increment' ? client.increment('k') : client.set('k', write)))),
  )
  await time.until(engine.destroy())
  return executed
}

test('a write of another kind does not overtake the retry of a set', async (t) => {
  t.strictSame(await executedOf([1, 'increment'], 1), [1, 'increment'])
})

test('a write of another kind does not overtake the retry of a set with which it has waited', async (t) => {
  t.strictSame(await executedOf(['increment', 1, 'increment'], 2), ['increment', 1, 'increment'])
})

test('a lost set is not retried after a later one has been executed', async (t) => {
  t.strictSame(await executedOf([1, 2], 1), [2])
})
