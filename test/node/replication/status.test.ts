/** Tests when a leaving node has handed its ring tokens and entries over to other nodes and may exit. */
import type { Status, View } from '@ringhold/sdk/membership'
import { test } from 'tap'
import { isHandedOver } from '#node/replication/status.js'

const urls = { client: 'http://x', peer: 'http://x' }
const viewOf = (statuses: Record<string, Status>): View =>
  new Map(
    Object.entries(statuses).map(([name, status]) => [
      name,
      { name, urls, incarnation: 1, status, zone: '', weight: 1, instance: name },
    ]),
  )
const nothing = { held: 0, claiming: 0, provisional: 0 }
const all = { tokens: { ...nothing, held: 16_384 }, strayTokens: 0 }
const free = { tokens: nothing, strayTokens: 0 }

test('a leaving node may exit once it has no tokens and no stray copies', async (t) => {
  for (const status of ['alive', 'suspect', 'joining'] as const) {
    const view = viewOf({ a: 'leaving', b: status })
    t.equal(isHandedOver('a', view, all), false, status)
    t.equal(isHandedOver('a', view, { ...free, tokens: { ...nothing, claiming: 1 } }), false)
    t.equal(isHandedOver('a', view, { ...free, tokens: { ...nothing, provisional: 1 } }), false)
    t.equal(
      isHandedOver('a', view, { ...free, strayTokens: 1 }),
      false,
      'stray tokens block the exit, even with only tombstones',
    )
    t.equal(isHandedOver('a', view, free), true)
  }
})

test('a leaving node may exit immediately if no other node can take over', async (t) => {
  for (const status of ['leaving', 'left', 'dead'] as const) {
    t.equal(isHandedOver('a', viewOf({ a: 'leaving', b: status }), all), true, status)
  }
  t.equal(isHandedOver('a', viewOf({ a: 'leaving' }), all), true)
})
