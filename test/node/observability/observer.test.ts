import type { Member, Status } from '@ringhold/sdk/internal/membership'
import type { NodeEvent } from '#node/observability/event-log.js'
import { Observer } from '#node/observability/observer.js'
import { test } from '#tap'

function observed() {
  const events: NodeEvent[] = []
  return { events, observer: new Observer((event) => events.push(event)) }
}

function viewOf(statuses: Record<string, Status>): Map<string, Member> {
  const urls = { client: 'http://c', peer: 'http://p' }
  const memberOf = (name: string, status: Status): Member => {
    return { name, status, urls, incarnation: 1, zone: '', weight: 1, instance: name }
  }
  return new Map(Object.entries(statuses).map(([name, status]) => [name, memberOf(name, status)]))
}

test('a member event is emitted when a status changes and when a member is forgotten', async (t) => {
  const { events, observer } = observed()
  observer.viewChanged(viewOf({ a: 'alive', b: 'joining' }))
  observer.viewChanged(viewOf({ a: 'alive', b: 'alive' }))
  observer.viewChanged(viewOf({ a: 'alive' }))
  const told = events.map((event) => event.type === 'member' && `${event.name} ${event.status}`)
  t.strictSame(told, ['a alive', 'b joining', 'b alive', 'b forgotten'])
})

test('evictions and rebalancing each emit one start and one end event, however long they last', async (t) => {
  const { events, observer } = observed()
  const quiet = { pulledEntries: 0, isPulling: false, evictions: 0 }
  for (let now = 0; now <= 60_000; now += 500) {
    observer.poll({ ...quiet, evictions: now < 30_000 ? now : 29_500, isPulling: now === 1_000 }, now)
  }
  t.strictSame(events, [
    { type: 'evictions', state: 'begun' },
    { type: 'move', state: 'begun' },
    { type: 'move', state: 'done', entries: 0, ms: 0 },
    { type: 'evictions', state: 'done', entries: 29_500, ms: 29_000 },
  ])
})

test('invalidations are combined into one event per cache and poll', async (t) => {
  const { events, observer } = observed()
  for (let at = 0; at < 1_000; at++) observer.invalidated('pages', true, 2_048 + at)
  observer.invalidated('users', true, 1)
  observer.invalidated('users', false, 4_096)
  observer.invalidated('users', true, 9_000)
  for (let at = 0; at < 1_000; at++) observer.invalidated(`cache-${at}`, false, 1)
  observer.poll({ pulledEntries: 0, isPulling: false, evictions: 0 }, 0)
  t.strictSame(events.slice(0, 2), [
    { type: 'cut', cache: 'pages', tags: 1_000, versions: [2_048, 3_047] },
    { type: 'cut', cache: 'users', versions: [4_096, 4_096] },
  ])
  t.equal(events.length, 32)
})
