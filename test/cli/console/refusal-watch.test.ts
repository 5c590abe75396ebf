import { refusalNotices } from '#cli/console/fleet-snapshot.js'
import { RefusalWatch, recentMs } from '#cli/console/refusal-watch.js'
import { test } from '#tap'

const day = 86_400_000

test('a refusal is recent for five minutes after its count has risen', async (t) => {
  const watch = new RefusalWatch()
  const poll = (now: number, lpush: number, oversizedWrites = 0) =>
    watch.update([{ node: 'a', uptimeMs: day + now, refusedCommands: { lpush, watch: 1 }, oversizedWrites }], now)
  t.strictSame(poll(0, 1), [], 'the first counts of an old node may be old')
  t.strictSame(poll(1, 2), ['lpush'])
  t.strictSame(poll(recentMs, 2, 1), ['lpush', 'writes that are too large'])
  t.strictSame(poll(recentMs + 1, 2, 1), ['writes that are too large'])
})

test('the refusals of a node that has just started are recent, and outlast its restart', async (t) => {
  const watch = new RefusalWatch()
  const poll = (now: number, uptimeMs: number, refusedCommands: Record<string, number>) =>
    watch.update([{ node: 'a', uptimeMs, refusedCommands }], now)
  t.strictSame(poll(0, 60_000, { watch: 9, lpush: 1 }), ['lpush', 'watch'])
  t.strictSame(poll(120_000, 1_000, { watch: 1 }), ['lpush', 'watch'])
  t.strictSame(poll(recentMs, 181_000, { watch: 1 }), ['watch'])
})

test('the notice names commands, unknown commands and large writes separately', async (t) => {
  t.equal(
    refusalNotices(['lpush', 'other', 'writes that are too large', 'xadd'])[0]?.text,
    'Refused in the last 5 minutes: the Redis commands “lpush” and “xadd”; unknown Redis commands; writes that are too large.',
  )
})

test('a denied permission is a recent refusal', async (t) => {
  const names = new RefusalWatch().update([{ node: 'a', uptimeMs: 1, deniedCommands: { set: 2 } }], 1)
  t.strictSame(
    refusalNotices(names).map(({ text }) => text),
    ['Refused in the last 5 minutes: commands for which an access token has no permission.'],
  )
})
