import { test } from 'tap'
import { Availability, doubtMs } from '#sdk/fleet/health.js'

test('a fleet is unavailable after two seconds without a successful command, and available again after the first success', async (t) => {
  const changes: boolean[] = []
  const availability = new Availability((isAway) => changes.push(isAway))
  for (const afterMs of [0, 1, doubtMs - 1]) availability.unanswered(1_000 + afterMs)
  t.ok(availability.isInDoubt)
  t.strictSame(changes, [])
  for (const afterMs of [0, 1, 2]) availability.failed(1_000 + doubtMs + afterMs)
  t.strictSame(changes, [true])
  availability.served()
  availability.served()
  t.strictSame(changes, [true, false], 'each change is reported once')
  t.notOk(availability.isInDoubt)
})

test('failed calls alone do not make the fleet away, because they may all have gone to one node', async (t) => {
  const availability = new Availability(() => {})
  for (const atMs of [0, doubtMs, 2 * doubtMs]) availability.failed(atMs)
  t.notOk(availability.isAway)
  availability.unanswered(2 * doubtMs)
  t.ok(availability.isUnreachable)
})

test('a node that serves the topology but rejects commands does not count as available', async (t) => {
  const availability = new Availability(() => {})
  availability.refused(0)
  availability.answered(doubtMs - 1)
  t.ok(availability.isInDoubt)
  availability.answered(doubtMs)
  t.notOk(availability.isInDoubt, 'it counts again once it has rejected no command for a while')
})
