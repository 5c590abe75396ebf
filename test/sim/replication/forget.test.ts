import type { ByteCommand } from '@ringhold/sdk/internal/protocol'
import { test } from '#tap'
import { findDivergence } from './convergence.ts'
import { cacheName as cache, contentType, keysOf, type SimKey } from './keys.ts'
import type { SimClient } from './sim-client.ts'
import type { SimNode } from './sim-node.ts'
import { World } from './world.ts'

const partitionMs = 15 * 60_000
const keys = keysOf(61).slice(1)
const [deleted, kept] = [keys.slice(0, 30), keys.slice(30)]

for (const [seed, sides] of [['larger'], ['smaller'], ['larger', 'smaller']].entries())
  test(`a long partition heals without a deleted entry, after forget on the ${sides.join(' and ')} side`, async (t) => {
    const world = new World({
      ...{ seed: seed + 1, nodes: 3, seedsKnown: 3, copies: 2, keys: 1, clients: 1, gapMs: 10, latencyMs: [1, 3] },
      ...{ ordered: true, duplicates: 0, expiring: 0, tombstoneGraceMs: 600_000, chaosMs: partitionMs },
      settings: { compareIntervalMs: 10_000 },
      faults: [
        { type: 'split', at: 0, side: [3], ways: 'both', ms: partitionMs },
        { type: 'cut-client', at: 0, client: 1, node: 3, ms: partitionMs },
      ],
    })
    const wait = (ms: number) => world.schedule.runUntil(world.now + ms)
    const endingsOf = (type: 'set' | 'get' | 'delete', some: readonly SimKey[]): string[] => {
      const endings = new Set<string>()
      for (const { name, bytes } of some) {
        const command = { type, cache, key: bytes, ...(type === 'set' && { value: bytes, contentType }) } as ByteCommand
        ;(world.clients[0] as SimClient).call(name, command, (ending) => endings.add(ending.type))
      }
      wait(5_000)
      return [...endings]
    }
    for (const name of world.seedNames) world.start(name)
    wait(20_000)
    t.strictSame(endingsOf('set', keys), ['created'])
    world.chaos.begin()
    wait(30_000)
    const [first, , third] = world.running as [SimNode, SimNode, SimNode]
    if (sides.includes('larger')) first.membership.writeOffs.forget('node-3')
    if (sides.includes('smaller')) for (const name of ['node-1', 'node-2']) third.membership.writeOffs.forget(name)
    // These reads make the client fetch the new ring.
    endingsOf('get', keys)
    t.strictSame(endingsOf('delete', deleted), ['deleted'])
    const writtenOff = () =>
      world.running.map(
        ({ membership: { view, writeOffs } }) => [...view.values()].filter((each) => writeOffs.has(each)).length,
      )
    wait(partitionMs - 60_000)
    const [larger, smaller] = [Number(sides.includes('larger')), Number(sides.includes('smaller'))]
    t.strictSame(writtenOff(), [larger, larger, 2 * smaller], 'gossip has spread the write-off')
    wait(90_000)
    t.equal(findDivergence(world), undefined)
    t.strictSame(
      world.running.map(({ ring }) => ring.members.length),
      [3, 3, 3],
    )
    t.strictSame(writtenOff(), [0, 0, 0])
    t.strictSame([endingsOf('get', deleted), endingsOf('get', kept)], [['miss'], ['hit']])
    t.strictSame(world.oracle.breaches, [])
  })
