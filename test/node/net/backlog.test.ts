import { setImmediate as turn } from 'node:timers/promises'
import { test } from 'tap'
import { AcceptBacklog, iterationsToRead, waitedMsMin } from '#node/net/load-shedding.js'

/**
 * Simulates one event-loop iteration for each character of `iterations`, where `+` accepts a connection. Each iteration
 * lasts a tenth of `waitedMsMin`. Returns whether the node then considers its TCP accept backlog long.
 */
async function isLongAfter(iterations: string): Promise<boolean> {
  let now = 0
  const backlog = new AcceptBacklog(() => now)
  for (const each of iterations) {
    if (each === '+') backlog.accepted()
    now += waitedMsMin / 10
    await turn()
  }
  return backlog.isLong
}

test('the backlog counts as long while every iteration accepts a connection, however short the iterations are', async (t) => {
  t.notOk(await isLongAfter('+'.repeat(10)), 'a short burst')
  t.ok(await isLongAfter('+'.repeat(11)))
  t.ok(await isLongAfter('+'.repeat(1_000)), 'a sustained burst')
  t.notOk(await isLongAfter('+++++.'.repeat(20)), 'many short bursts with gaps between them')
})

test('the backlog stays long until the last accepted connection has been read', async (t) => {
  t.ok(await isLongAfter(`${'+'.repeat(20)}..`))
  t.notOk(await isLongAfter('+'.repeat(20) + '.'.repeat(iterationsToRead)))
})
