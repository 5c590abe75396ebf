/** Tests anti-entropy repair, in which the owners of a token compare digests and exchange the entries that differ. */

import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { tokenOf } from '@ringhold/sdk/ring'
import * as fc from 'fast-check'
import { TokenSet } from '#node/replication/token-set.js'
import type { KeyLocation } from '#node/store/store.js'
import { test } from '#tap'
import { holds } from '../../../property.ts'
import { sampledRuns } from '../../../sample.ts'
import { Peers, seed } from '../peers.ts'

const keys = Array.from({ length: 300 }, (_, index) => `key-${index}`)
const crowded = keysOfTokens(30, 60)
const underReplicated = (peers: Peers): number => {
  let count = 0
  for (const { parts } of peers.nodes.values()) count += parts.progress.countUnderReplicated()
  return count
}
const isRepaired = (peers: Peers) => () => underReplicated(peers) === 0
const coordinatorOf = (peers: Peers, key: string): string =>
  [...peers.nodes.values()][0]?.core.ring.coordinator(peers.place(key).token) as string
const listsSince = (peers: Peers, from: number): number =>
  peers.sent.slice(from).filter(({ request }) => request.type === 'list').length

test('an empty owner is filled promptly, and each key is sent once', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  for (const key of keys) peers.put(coordinatorOf(peers, key), key, { version: 4 })
  peers.claim()
  t.ok(underReplicated(peers) > 200)
  t.ok(peers.runUntil(isRepaired(peers), 3_000))
  for (const key of keys) for (const name of ['a', 'b']) t.equal(peers.version(name, key), 4)
  t.equal(peers.recordsSent, keys.length)
})

/** Returns two nodes, of which the replica `b` has one key of a ring token and lacks another. */
function withMissedKey(): { peers: Peers; missed: string } {
  const peers = new Peers({ names: ['a', 'b'], settings: { requestTimeoutMs: 60_000 } })
  const [kept, missed] = crowded.find(([key]) => coordinatorOf(peers, key as string) === 'a') as [string, string]
  peers.write('a', kept, 1)
  peers.put('a', missed, { version: 2 })
  return { peers, missed }
}

for (const slow of ['list', 'fetch']) {
  test(`a replica does not count as a copy while the reply to its ${slow} request is in transit`, async (t) => {
    const { peers, missed } = withMissedKey()
    peers.latencyMsOf = ({ type }) => (type === slow ? 15_000 : 1)
    peers.claim()
    t.ok(peers.runUntil(isRepaired(peers), 120_000))
    t.equal(peers.version('b', missed), 2)
  })
}

test('an applied pull of a busy token counts although the replica keeps regaining memory', async (t) => {
  const { peers, missed } = withMissedKey()
  Object.assign(peers.node('b').parts.evictions, { takeRegainedMemory: () => true })
  peers.claim()
  let version = 2
  const isRepairedUnderWrites = () => {
    peers.put('a', missed, { version: ++version })
    return underReplicated(peers) === 0
  }
  t.ok(peers.runUntil(isRepairedUnderWrites, 5_000))
})

test('a replica lists an unapplied ring token only if the coordinator asks', async (t) => {
  const { peers, missed } = withMissedKey()
  const { token } = peers.place(missed)
  const request = { type: 'compare', digests: [{ token, ...peers.node('a').store.digest(token) }] } as const
  const { peerRequests } = peers.node('b').parts
  t.strictSame(Object.keys(peerRequests.serve(request, 'a')), ['type', 'differing', 'known'])
  t.match(peerRequests.serve({ ...request, wantsUnapplied: true }, 'a'), { unapplied: [token] })
})

test('a node that dropped its entries as strays pulls them again when it becomes an owner again', async (t) => {
  const peers = new Peers({ names: ['a', 'b', 'c'] })
  const ownersOf = (key: string) => peers.node('a').core.ring.owners(peers.place(key).token).join()
  const passing = keys.filter((key) => ownersOf(key) === 'a,c')
  peers.ring(['a', 'b'])
  const moved = passing.filter((key) => ownersOf(key) === 'a,b')
  t.ok(moved.length > 10)
  const are = (version: number | undefined) => () => moved.every((key) => peers.version('b', key) === version)
  for (const key of moved) peers.put('a', key, { version: 4 })
  peers.claim()
  t.ok(peers.runUntil(are(4), 3_000))
  peers.ring(['a', 'b', 'c'])
  peers.claim()
  t.ok(peers.runUntil(are(undefined), 20_000), 'the strays are dropped')
  peers.ring(['a', 'b'])
  peers.claim()
  t.ok(peers.runUntil(are(4), 20_000))
})

test('entries that reach the coordinator after a replica was repaired are also sent to that replica', async (t) => {
  const peers = new Peers({ names: ['a', 'b', 'c'] })
  for (const key of keys) peers.put(coordinatorOf(peers, key), key, { version: 4 })
  peers.claim()
  t.ok(peers.runUntil(isRepaired(peers), 3_000))
  const { ring } = peers.node('a').core
  const late = keys.filter((key) => ring.owners(peers.place(key).token).join() === 'a,b')
  t.ok(late.length > 10)
  for (const key of late) peers.put('c', key, { version: 9 })
  const areAt = (name: string) => () => late.every((key) => peers.version(name, key) === 9)
  t.ok(peers.runUntil(areAt('a'), 20_000))
  t.notOk(areAt('b')())
  const lacking = new Set(late.filter((key) => peers.version('b', key) !== 9).map((key) => peers.place(key).token))
  t.equal(underReplicated(peers), lacking.size, 'the tokens are under-replicated until the replica has them')
  t.ok(peers.runUntil(areAt('b'), 2_500))
  t.ok(peers.runUntil(isRepaired(peers), 5_000))
})

test('a difference that was repaired once is repaired again when it reappears', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  const key = keys.find((name) => coordinatorOf(peers, name) === 'a') as string
  const agree = () => peers.version('a', key) === peers.version('b', key) && underReplicated(peers) === 0
  peers.claim()
  t.ok(peers.runUntil(agree, 3_000))
  peers.put('b', key, { version: 4 })
  t.ok(peers.runUntil(agree, 90_000))
  peers.run(15_000)
  t.ok(peers.node('a').store.discard(peers.place(key), 4, peers.now), 'the coordinator had pulled the entry')
  t.ok(peers.runUntil(agree, 90_000))
})

test('the next comparison repairs a write that an owner missed', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  peers.claim()
  for (const key of keys) peers.write(coordinatorOf(peers, key), key, 1)
  t.ok(peers.runUntil(isRepaired(peers), 3_000))
  const key = keys.find((name) => coordinatorOf(peers, name) === 'a') as string
  peers.put('a', key, { version: 2 })
  peers.node('a').parts.repair.ownerMissed(peers.place(key).token, 'b')
  t.equal(underReplicated(peers), 1)
  const sent = peers.recordsSent
  t.ok(peers.runUntil(isRepaired(peers), 3_000))
  t.equal(peers.version('b', key), 2)
  t.equal(peers.recordsSent - sent, 1)
})

test('the periodic full comparison repairs losses that went unnoticed', async (t) => {
  const peers = new Peers({ names: ['a', 'b', 'c'], copies: 3 })
  peers.claim()
  for (const key of keys) peers.write(coordinatorOf(peers, key), key, 1)
  t.ok(peers.runUntil(isRepaired(peers), 3_000))
  for (const key of keys.slice(0, 50)) peers.node('c').store.discard(peers.place(key), 1, peers.now)
  for (const key of keys.slice(50, 60)) peers.put('b', key, { version: 3 })
  peers.run(70_000)
  for (const key of keys.slice(0, 50)) t.equal(peers.version('c', key), 1)
  for (const key of keys.slice(50, 60)) for (const name of ['a', 'b', 'c']) t.equal(peers.version(name, key), 3)
})

test('unchanged tokens cause no repair traffic, apart from a full comparison once a minute', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  peers.claim()
  for (const key of keys) peers.write(coordinatorOf(peers, key), key, 1)
  t.ok(peers.runUntil(isRepaired(peers), 3_000))
  peers.run(12_000)
  const before = peers.node('a').parts.repair.bytesSent
  peers.write('a', keys.find((key) => coordinatorOf(peers, key) === 'a') as string, 2)
  peers.run(30_000)
  t.ok(peers.node('a').parts.repair.bytesSent - before < 200)
})

/** Returns three nodes that have agreed on all ring tokens. */
function inSync(): Peers {
  const peers = new Peers({ names: ['a', 'b', 'c'] })
  peers.claim()
  for (const key of keys) peers.write(coordinatorOf(peers, key), key, 1)
  peers.run(15_000)
  return peers
}

test('repair reads only the digests of changed tokens, and checks all others with one request per minute', async (t) => {
  const peers = inSync()
  const { store, parts } = peers.node('a')
  const key = keys.find((name) => coordinatorOf(peers, name) === 'a') as string
  const before = { sent: peers.sent.length, bytes: parts.repair.bytesSent }
  const digestsRead = t.capture(store, 'digest', store.digest)
  peers.write('a', key, 2)
  peers.run(60_000)
  const sent = peers.sent.slice(before.sent).filter(({ from }) => from === 'a')
  t.strictSame(
    sent.map(({ request, reply }) => `${request.type}: ${reply.type}`),
    ['compare: compared', 'verify: noted', 'verify: noted'],
  )
  t.strictSame(digestsRead.args(), [[peers.place(key).token]])
  t.ok(parts.repair.bytesSent - before.bytes < 5_000)
})

test('a replica that lacks the combined digest gets one digest per token instead, and is repaired', async (t) => {
  const peers = inSync()
  const { store, parts } = peers.node('b')
  const serve = parts.peerRequests.serve.bind(parts.peerRequests)
  parts.peerRequests.serve = (request, from) =>
    request.type === 'verify'
      ? { type: 'refused', error: new RingholdError('RINGHOLD_UNSUPPORTED') }
      : serve(request, from)
  const key = keys.find((name) => store.version(peers.place(name), peers.now) && coordinatorOf(peers, name) === 'a')
  t.ok(store.discard(peers.place(key as string), 1, peers.now))
  t.ok(peers.runUntil(() => peers.version('b', key as string) === 1, 50_000))
})

test('a loss is repaired even if the combined digest that would show it gets no reply', async (t) => {
  const peers = inSync()
  const key = keys.find((name) => peers.version('b', name) && coordinatorOf(peers, name) === 'a') as string
  peers.latencyMsOf = ({ type }) => (type === 'verify' ? 100_000 : 1)
  t.ok(peers.node('b').store.discard(peers.place(key), 1, peers.now))
  t.ok(peers.runUntil(() => peers.version('b', key) === 1, 60_000))
})

test('a matching combined digest shows a replica that its copy is complete, but only for tokens that it owns', async (t) => {
  const peers = inSync()
  const { core, store, parts } = peers.node('b')
  const verify = (owners: string) => {
    const { token } = keys
      .map((key) => peers.place(key))
      .find(({ token }) => `${core.ring.owners(token)}` === owners) as KeyLocation
    parts.completeness.entriesDropped(token)
    const request = { type: 'verify', digest: store.digest(token), tokens: TokenSet.of([token]) } as const
    return [parts.peerRequests.serve(request, 'a').type, parts.completeness.stateOf(token)]
  }
  t.strictSame(verify('a,b'), ['noted', 'was-complete'])
  t.strictSame(verify('a,c'), ['refused', 'partial'])
})

test('when most tokens have changed, repair sends one digest per token and finds the few that differ', async (t) => {
  const peers = new Peers({ names: ['a', 'b', 'c', 'd', 'e'] })
  const many = Array.from({ length: 20_000 }, (_, index) => `key-${index}`)
  peers.claim()
  for (const key of many) peers.write(coordinatorOf(peers, key), key, 1)
  t.ok(peers.runUntil(isRepaired(peers), 5_000))
  peers.run(12_000)
  const bytes = (): number => [...peers.nodes.values()].reduce((sum, { parts }) => sum + parts.repair.bytesSent, 0)
  const before = bytes()
  for (const key of many) peers.write(coordinatorOf(peers, key), key, 2)
  const lost = many.slice(0, 5)
  for (const key of lost) {
    const owners = peers.node('a').core.ring.owners(peers.place(key).token)
    peers.node(owners[1] as string).store.discard(peers.place(key), 2, peers.now)
  }
  peers.run(14_000)
  for (const key of lost) {
    for (const owner of peers.node('a').core.ring.owners(peers.place(key).token)) t.equal(peers.version(owner, key), 2)
  }
  t.ok(bytes() - before < 16_384 * 14, `${bytes() - before} bytes`)
  t.equal(underReplicated(peers), 0)
})

test('a token is confirmed with little traffic even if constant writes keep its digests different', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  const key = keys.find((name) => coordinatorOf(peers, name) === 'a') as string
  peers.claim()
  let version = 0
  const write = (): void => {
    // Keep the coordinator one version behind its replica at all times, so that their digests never match.
    peers.put('a', key, { version: version + 1 })
    peers.put('b', key, { version: version + 2 })
    version += 2
    peers.run(7)
    peers.put('a', key, { version })
    peers.put('b', key, { version: version + 1 })
    peers.put('a', `${key}`, { version })
    version++
    peers.run(6)
  }
  const until = peers.now + 5_000
  let confirmed = false
  while (peers.now < until && !confirmed) {
    write()
    confirmed = underReplicated(peers) === 0
  }
  t.ok(confirmed, 'the token does not stay under-replicated')
  const before = peers.sent.length
  for (const end = peers.now + 60_000; peers.now < end;) write()
  t.ok(listsSince(peers, before) <= 6 * 8, `${listsSince(peers, before)} lists in a minute`)
})

test('a token is confirmed even if its replica is always ahead by the writes in flight', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  const key = keys.find((name) => coordinatorOf(peers, name) === 'a') as string
  peers.claim()
  for (let version = 1; version <= 3_000; version++) {
    peers.put('a', key, { version })
    peers.put('b', key, { version: version + 1 })
    peers.run(1)
  }
  t.equal(underReplicated(peers), 0)
})

test('entries that expire at slightly different times on each owner cause little traffic and do not reappear', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  peers.claim()
  t.ok(peers.runUntil(isRepaired(peers), 3_000))
  for (const [index, key] of keys.entries()) {
    peers.put('a', key, { version: 1, ttlMs: 9_000 + index * 10 })
    peers.put('b', key, { version: 1, ttlMs: 9_000 + index * 10 + ((index * 37) % 500) - 250 })
  }
  const expired = new Set<string>()
  for (const end = peers.now + 15_000; peers.now < end;) {
    peers.run(100)
    for (const { name, store } of peers.nodes.values()) {
      store.sweep(peers.now, 1_000)
      for (const key of keys) {
        if (peers.version(name, key) === undefined) expired.add(name + key)
        else if (expired.has(name + key)) t.fail(`${key} came back to ${name}`)
      }
    }
  }
  t.equal(expired.size, 2 * keys.length)
  t.ok(peers.recordsSent <= keys.length / 30, `${peers.recordsSent} copies were sent`)
  t.ok(isRepaired(peers)())
})

test('a restarted owner is refilled, and a dead one no longer counts as a missing copy', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  peers.claim()
  for (const key of keys) peers.write(coordinatorOf(peers, key), key, 1)
  t.ok(peers.runUntil(isRepaired(peers), 3_000))
  const own = keys.filter((key) => coordinatorOf(peers, key) === 'a')
  peers.start('b')
  peers.ring(['a', 'b'])
  t.ok(underReplicated(peers) > 0)
  t.ok(peers.runUntil(isRepaired(peers), 5_000))
  for (const key of own) t.equal(peers.version('b', key), 1)
  peers.node('b').isCutOff = true
  peers.status('b', 'dead')
  peers.ring(['a'])
  t.equal(peers.node('a').parts.progress.countUnderReplicated(), 0, 'a single node has no peer to replicate to')
})

test('an entry that a replica cannot store is not offered to it repeatedly', async (t) => {
  const peers = new Peers({ names: ['a', 'b'], bytesMax: 16 * 1_048_576 })
  peers.claim()
  const own = keys.filter((key) => coordinatorOf(peers, key) === 'a')
  // The stub below makes the replica's store reject this key's entry every time.
  const refused = own[0] as string
  peers.write('a', own[1] as string, 1)
  t.ok(peers.runUntil(isRepaired(peers), 3_000))
  const { apply } = peers.node('b').store
  peers.node('b').store.apply = (place, change, now) =>
    change.version === 66 ? 'full' : apply.call(peers.node('b').store, place, change, now)
  peers.put('a', refused, { version: 66 })
  peers.run(25_000)
  const before = { sent: peers.sent.length, copies: peers.recordsSent }
  peers.run(60_000)
  t.equal(listsSince(peers, before.sent), 0)
  t.equal(peers.recordsSent - before.copies, 0)
})

test('a tombstone held only by a replica reaches the coordinator, even after the replica has examined the difference', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  const [token, key = ''] = [...crowded.entries()].flatMap(([token, [key = '']]) =>
    coordinatorOf(peers, key) === 'a' ? [token, key] : [],
  ) as [number, string]
  peers.claim()
  peers.write('a', key, 1)
  t.ok(peers.runUntil(isRepaired(peers), 3_000))
  peers.run(12_000)
  peers.putTombstone('b', key, 2)
  // Call the replica's handler for digest comparisons directly, so that the coordinator never sees the replies.
  const compare = () => {
    const digests = [{ token, ...peers.node('a').store.digest(token) }]
    return peers.node('b').parts.peerRequests.serve({ type: 'compare', digests }, 'a')
  }
  t.match(compare(), { differing: [{ token }], known: [] })
  t.match(compare(), { differing: [{ token }], known: [] })
  peers.run(200)
  t.match(compare(), { differing: [], known: [{ token }] }, 'b has listed what a has, and lacks nothing')
  t.ok(peers.runUntil(() => peers.version('a', key) === -2, 75_000))
  t.equal(underReplicated(peers), 0)
})

test('a token whose entries the replica rejects is confirmed, and not compared again until it changes', async (t) => {
  const peers = new Peers({ names: ['a', 'b'] })
  const key = keys.find((name) => coordinatorOf(peers, name) === 'a') as string
  peers.claim()
  const { store } = peers.node('b')
  const { apply } = store
  store.apply = (place, change, now) => (change.version === 66 ? 'full' : apply.call(store, place, change, now))
  peers.put('a', key, { version: 66 })
  peers.run(25_000)
  t.equal(underReplicated(peers), 0, 'repair has nothing left to try')
  const before = peers.sent.length
  peers.run(55_000)
  const hasSameToken = ({ token }: { token: number }) => token === peers.place(key).token
  const compared = peers.sent
    .slice(before)
    .filter(({ request }) => request.type === 'compare' && request.digests.some(hasSameToken))
  t.ok(compared.length <= 1, `compared ${compared.length} times, including the full comparison once a minute`)
})

test('property: two nodes converge on the highest version of each key, and send only the records that differ', async (t) => {
  const held = fc.option(fc.record({ version: fc.integer({ min: 1, max: 4 }), isDeleted: fc.boolean() }), {
    nil: undefined,
    freq: 3,
  })
  const pairs = fc.array(fc.tuple(held, held), { minLength: 1, maxLength: 60 })
  await holds(
    t,
    'both nodes hold the same versions',
    fc.property(pairs, fc.integer({ min: 1, max: 30 }), fc.boolean(), (contents, spread, isSynced) => {
      const peers = new Peers({ names: ['a', 'b'], settings: { pageBytesMax: 600 } })
      // Use only a few ring tokens, so that some of them hold many keys.
      const names = contents.map((_, index) => crowded[index % spread]?.[index] as string)
      const expected = contents.map(([a, b], index) => {
        const key = names[index] as string
        const put = (name: string, side: typeof a): void => {
          // Even versions are deletes and odd versions are sets. This ensures that one version means the same write on
          // both nodes.
          if (side === undefined) return
          if (side.version % 2 === 0) peers.putTombstone(name, key, side.version)
          else peers.put(name, key, { version: side.version })
        }
        put('a', a)
        put('b', b)
        const highest = Math.max(a?.version ?? 0, b?.version ?? 0)
        return highest === 0 ? undefined : highest % 2 === 0 ? -highest : highest
      })
      const differing = contents.filter(([a, b]) => a?.version !== b?.version).length
      if (isSynced) peers.claim()
      else
        for (const node of peers.nodes.values())
          for (let token = 0; token < 16_384; token++) {
            if (node.core.ring.coordinator(token) === node.name) node.holder.tokens.add(token)
          }
      if (!peers.runUntil(() => peers.now > 2_000 && isRepaired(peers)(), 30_000)) return false
      peers.run(1_000)
      return (
        peers.recordsSent <= differing &&
        expected.every((version, index) =>
          ['a', 'b'].every((name) => peers.version(name, names[index] as string) === version),
        )
      )
    }),
    sampledRuns(40),
  )
})

/** Returns `keysEach` keys for each of the first `tokens` ring tokens. */
function keysOfTokens(tokens: number, keysEach: number): string[][] {
  const lists: string[][] = Array.from({ length: tokens }, () => [])
  for (let index = 0; lists.some(({ length }) => length < keysEach); index++) {
    const list = lists[tokenOf(`k${index}`, seed)]
    if (list !== undefined && list.length < keysEach) list.push(`k${index}`)
  }
  return lists
}
