import { conditionOf, type NodeSnapshot, noticesOf, withoutContents } from '#cli/console/fleet-snapshot.js'
import { fleetSettingsOf } from '#cli/fleet/node-settings.js'
import { test } from '#tap'

const idle = {
  hits: 0,
  misses: 0,
  sets: 0,
  deletes: 0,
  limiterDenials: 0,
  evictions: 0,
  published: 0,
  delivered: 0,
  underReplicatedEntries: 0,
  entries: 9,
  replicas: 9,
  bytes: 9,
  memoryBytesMax: 99,
}

function node(
  name: string,
  status: NodeSnapshot['status'],
  figures: Partial<NodeSnapshot['figures']> = {},
): NodeSnapshot {
  const isOnRing = status === 'alive' || status === 'suspect'
  return {
    name,
    url: '',
    zone: '',
    weight: 1,
    status,
    isOnRing,
    figures: { ...idle, missing: 0, moving: 0, hotKeys: [], ...figures },
  }
}

test('the health summary describes the most severe condition', async (t) => {
  const [a, b, d] = [node('a', 'alive'), node('b', 'alive'), node('d', 'alive')]
  const rows: [nodes: NodeSnapshot[], level: string, text: RegExp][] = [
    [[a, b], 'good', /^Healthy: 2 nodes agree on the ring, and every key is stored on 2 of them\.$/],
    [[a], 'good', /^One node is up\./],
    [[a, b, node('c', 'left')], 'good', /2 nodes/],
    [[a, node('b', 'dead')], 'bad', /^b is dead; no remaining key has a replica/],
    [[a, d, node('b', 'dead')], 'bad', /^b is dead; the remaining keys are fully replicated/],
    [
      [node('a', 'alive', { missing: 5 }), d, node('b', 'dead'), node('c', 'dead')],
      'bad',
      /^b and c are dead; .*re-replicating/,
    ],
    [[node('a', 'alive', { moving: 5 }), d, node('b', 'dead')], 'bad', /^b is dead; .*re-replicating/],
    [[a, node('b', 'unreachable'), node('c', 'dead')], 'bad', /^b is not responding\.$/],
    [
      ['b', 'c', 'd', 'e', 'f'].map((name) => node(name, 'unreachable')),
      'bad',
      /^b, c, d and 2 more are not responding\.$/,
    ],
    [[a, node('b', 'alive', { moving: 1, missing: 1 })], 'busy', /^Rebalancing/],
    [[a, node('b', 'alive', { missing: 1 })], 'busy', /under-replicated/],
    [[a, node('b', 'alive', { evictions: 1 })], 'busy', /^b is out of memory and evicting/],
    [[a, node('b', 'alive', { underReplicatedEntries: 1 })], 'busy', /^Some keys lack a copy/],
    [[node('a', 'alive', { underReplicatedEntries: 1 }), d, node('b', 'dead')], 'bad', /dead; some keys lack a copy/],
    [[a, b, node('c', 'joining')], 'busy', /^c is joining and being filled/],
    [[node('a', 'joining')], 'busy', /No node is ready/],
  ]
  for (const [nodes, level, text] of rows) t.match(conditionOf(nodes, 2, []), { level, text })
  t.match(conditionOf([a, b], 2, ['the rings differ: 1 at a; 2 at b']), { level: 'busy', text: /the rings differ/ })
})

test('the headline names at most three caches, and none for a page that may not see them', async (t) => {
  const settings = fleetSettingsOf([{ node: 'a', memoryBytesMax: 1, cachesFile: { refusal: 'private text' } }])
  const notices = noticesOf(['private', 'b', 'c', 'd', 'e'], settings)
  t.match(notices, [{ text: /in caches “private”, “b”, “c” and 2 more\.$/ }, { text: /^a refused/ }])
  const rest = { fleet: 'f', ringSeed: 0, copies: 2, nodes: [], refusals: [], oversizedWrites: 0, hotKeys: [] }
  const largeCollections = [{ cache: 'private', key: 'private', bytes: 1, fullness: 1, rewrittenBytesPerSecond: 0 }]
  const counts = {
    oversizedKeys: [{ cache: 'private', key: 'private', count: 1 }],
    keyspaceSubscriptions: 0,
    recentGaps: { count: 0, lostNodes: [] },
    survival: [],
    risks: [],
  }
  const shown = withoutContents({
    ...rest,
    ...counts,
    condition: conditionOf([], 2, []),
    notices,
    settings,
    largeCollections,
  })
  t.match(shown.notices, [{ text: /in a cache\.$/ }, { text: /^a refused/ }])
  t.notMatch(JSON.stringify(shown), 'private')
  t.strictSame(noticesOf([], fleetSettingsOf([])), [])
})
