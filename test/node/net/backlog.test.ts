import { setImmediate as turn } from 'node:timers/promises'
import { test } from 'tap'
import { AcceptBacklog, iterationsToRead, waitedMsMin } from '#node/net/load-shedding.js'

/** Plays turns of a tenth of the time that counts as long: `+` is one with a connection. */
async function isLongAfter(turns: string): Promise<boolean> {
  let now = 0
  const backlog = new AcceptBacklog(() => now)
  for (const each of turns) {
    if (each === '+') backlog.accepted()
    now += waitedMsMin / 10
    await turn()
  }
  return backlog.isLong
}

test('connections may have waited as long as each turn brings one, however short the turns are', async (t) => {
  t.notOk(await isLongAfter('+'.repeat(10)), 'a few that come together')
  t.ok(await isLongAfter('+'.repeat(11)))
  t.ok(await isLongAfter('+'.repeat(1_000)), 'for however long that goes on')
  t.notOk(await isLongAfter('+++++.'.repeat(20)), 'many, of which none finds many before it')
})

test('that holds until the last of them has been read', async (t) => {
  t.ok(await isLongAfter(`${'+'.repeat(20)}..`))
  t.notOk(await isLongAfter('+'.repeat(20) + '.'.repeat(iterationsToRead)))
})
