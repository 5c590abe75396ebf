/** Checks that nodes are not declared dead merely because the machine is busy. */
import { availableParallelism } from 'node:os'
import { Worker } from 'node:worker_threads'
import type { NodeStats } from '@ringhold/cache-node'
import type { NodeProcess } from '#support/node-process.ts'
import { patienceMs, until } from '#support/until.ts'
import type { Test } from '#tap'

/** Saturates every CPU core for `loadMs`, and asserts that no node declares another dead. */
export async function noneDiesUnderLoad(t: Test, nodes: readonly NodeProcess[], loadMs: number): Promise<void> {
  const before = await Promise.all(nodes.map(failureCountsOf))
  const busy = Array.from({ length: availableParallelism() }, () => {
    return new Worker(`const end = Date.now() + ${loadMs}; while (Date.now() < end);`, { eval: true })
  })
  t.teardown(() => Promise.all(busy.map((worker) => worker.terminate())))
  let running = busy.length
  for (const worker of busy) worker.once('exit', () => running--)
  await until(() => running === 0, 'the load is over', { withinMs: loadMs + patienceMs, everyMs: 250 })
  const after = await Promise.all(nodes.map(failureCountsOf))
  for (const [index, { name, deaths, suspicions }] of after.entries()) {
    const seen = suspicions - (before[index]?.suspicions ?? 0)
    t.equal(deaths, before[index]?.deaths, `${name} declared no node dead (suspicions, which are allowed: ${seen})`)
  }
}

async function failureCountsOf({
  name,
  url,
}: NodeProcess): Promise<{ name: string; deaths: number; suspicions: number }> {
  const { gossip } = (await (await fetch(`${url}/v1/stats`)).json()) as NodeStats
  return { name, deaths: gossip.deaths, suspicions: gossip.suspicions }
}
