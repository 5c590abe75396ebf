/** Ends the nodes and accounts of a test, and fails the test if anything stays borrowed. */
import type { CacheNode } from '#node/index.js'
import type { Accounts } from '#node/memory/accounts.js'
import { leaksOf, loansOf } from '#support/balances.ts'

export function loansIn({ input, output, replication, pool }: Accounts): string[] {
  const accounts = { input: input.usage, output: output.usage, replication: replication.usage }
  return loansOf({ accounts, borrowedBytes: pool.borrowedBytes })
}

/** Returns what the commands and writes in flight have borrowed from replication, such as places in its queues. */
export function loansOfEngine({ engine }: CacheNode): string[] {
  return Object.entries(engine.borrowed).flatMap(([name, count]) => (count === 0 ? [] : `${name}: ${count}`))
}

/** Rejects unless the loans return. Call it when all clients have gone. */
export async function expectReturned(loans: () => string[]): Promise<void> {
  const leaks = await leaksOf(loans)
  if (leaks.length > 0) throw new Error(`memory stays borrowed after all clients have gone: ${leaks.join('; ')}`)
}

/** Stops a node abruptly, once its replication has finished, audits it, and checks that all loans have returned. */
export async function endNode(node: CacheNode): Promise<void> {
  const wasRunning = node.clientServer.listening
  const replicating = () => [
    ...loansIn(node.accounts).filter((loan) => loan.startsWith('replication')),
    ...loansOfEngine(node),
  ]
  if (wasRunning) await expectReturned(replicating).finally(() => node.cut())
  else await node.cut()
  node.store.audit()
  node.pubsub.broker.audit()
  // A node that the test has crashed may have had writes in flight.
  await expectReturned(() => loansIn(node.accounts).filter((loan) => wasRunning || /^(in|out)put/.test(loan)))
}
