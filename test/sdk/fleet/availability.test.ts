import { test } from 'tap'
import { Availability, doubtMs } from '#sdk/fleet/health.js'

test('a fleet is away when no node has served for two seconds, and back with the first that does', async (t) => {
  const changes: boolean[] = []
  const availability = new Availability((isAway) => changes.push(isAway))
  for (const afterMs of [0, 1, doubtMs - 1]) availability.failed(1_000 + afterMs)
  t.ok(availability.isInDoubt)
  t.strictSame(changes, [])
  for (const afterMs of [0, 1, 2]) availability.failed(1_000 + doubtMs + afterMs)
  t.strictSame(changes, [true])
  availability.served()
  availability.served()
  t.strictSame(changes, [true, false], 'one for each change')
  t.notOk(availability.isInDoubt)
})

test('a node that tells the topology and takes no commands does not serve', async (t) => {
  const availability = new Availability(() => {})
  availability.refused(0)
  availability.answered(doubtMs - 1)
  t.ok(availability.isInDoubt)
  availability.answered(doubtMs)
  t.notOk(availability.isInDoubt, 'until it has not refused any for a while')
})
