/** Tests faults of one direction: which of them stop a node, allow a takeover, or end a replica's hedged reads. */

import { type Gossip, missingWritesMax } from '#node/membership/messages/message.js'
import { delayedEchoesMax } from '#node/membership/reachability/echoes.js'
import { soughtMembersMax } from '#node/membership/reconnector.js'
import { defaultSettings } from '#node/membership/settings.js'
import { test } from '#tap'
import { sampledCases } from '../sample.ts'
import type { FleetOptions, SimFleet, SimProcess } from './fleet.ts'
import { allSee, underSeeds } from './scenario.ts'
import { warmFleet } from './warm.ts'

/** How long a node's outgoing connections stay blocked. SIM_BLOCKED_MS sets another time. */
const blockedMs = Number(process.env.SIM_BLOCKED_MS ?? 5_000)

/**
 * Returns a fleet in which each node has a zone, and has had a connection from every peer if there are up to twelve.
 */
function fleetOf(size: number, options: FleetOptions) {
  const fleet = warmFleet(size, { zoneOf: (name) => name, wire: size <= 12, ...options })
  fleet.onView = () => {}
  fleet.run((size <= 12 ? 4_500 : 2_000) + fleet.random() * 600)
  const [node, ...peers] = fleet.processes as [SimProcess, SimProcess, ...SimProcess[]]
  return { fleet, node, peers }
}

function block(links: Set<string>, from: readonly SimProcess[], to: readonly SimProcess[]): void {
  for (const a of from) for (const b of to) links.add(`${a.url}>${b.url}`)
}

/** Returns the names of the processes that have emitted an effect. */
function having({ processes }: SimFleet, type: Parameters<SimProcess['happened']>[0]): string[] {
  return processes.filter((each) => each.happened(type).length > 0).map(({ name }) => name)
}

test('a node stops within a probe timeout if its packets are lost, although requests still reach it', async (t) => {
  for (const size of [3, 12]) {
    underSeeds(t, 5, (seed, say) => {
      const { fleet, node, peers } = fleetOf(size, { seed })
      block(fleet.cuts, [node], peers)
      fleet.run(950)
      t.strictSame(having(fleet, 'cut-off'), [node.name], say(`${size} members`))
    })
  }
})

test('a node whose outgoing connections are blocked never stops', async (t) => {
  for (const size of [3, 6, 12, 50]) {
    for (const firewall of sampledCases(['firewalls', 'rejections'] as const)) {
      underSeeds(t, 5, (seed, say) => {
        const { fleet, node, peers } = fleetOf(size, { seed })
        block(fleet[firewall], [node], peers)
        fleet.run(blockedMs)
        t.strictSame(node.happened('cut-off'), [], say(`${size} members, ${firewall}`))
        t.equal(node.membership.detectorCounts.deaths, 0)
      })
    }
  }
})

test('pauses of half a second stop no node, even if one is silent or its outgoing connections are blocked', async (t) => {
  for (const fault of ['silent', 'blocked']) {
    underSeeds(t, 10, (seed, say) => {
      const { fleet, node, peers } = fleetOf(3, { seed })
      if (fault === 'silent') node.loseHost()
      else block(fleet.firewalls, [node], peers)
      // A shorter pause comes first, and makes the nodes wary.
      peers[0].freeze()
      fleet.run(250)
      peers[0].thaw()
      const [starved, observed] = fault === 'silent' ? [peers.slice(1), peers[0]] : [peers, node]
      fleet.run(1_000)
      for (let pause = 0; pause < 4; pause++) {
        for (const peer of starved) peer.freeze()
        fleet.run(500)
        for (const peer of starved) peer.thaw()
        fleet.run(fleet.draw([50, 400]))
      }
      t.strictSame(observed.happened('cut-off'), [], say(fault))
    })
  }
})

test('no node of a healthy fleet stops or reports inbound silence, and echoes at most double its requests', async (t) => {
  for (const size of [2, 3, 4, 12]) {
    const { fleet, node } = fleetOf(size, { seed: size })
    const requests = fleet.record(node, 20_000)
    const regular = requests.filter((each) => each.type === 'gossip' && !each.echo && each.echoInMs === undefined)
    t.ok(requests.length <= 2 * regular.length, `${size} members: ${regular.length} of ${requests.length} are regular`)
    t.strictSame([having(fleet, 'cut-off'), having(fleet, 'inbound-silence')], [[], []])
  }
})

test('a node calls back a limited number of peers', async (t) => {
  const { fleet, node, peers } = fleetOf(delayedEchoesMax + 3, { seed: 1 })
  const [template] = fleet.record(node, 600)
  for (const [at, { membership }] of peers.entries())
    node.membership.receive(-1 - at, { ...template, from: membership.self, echoInMs: 1 } as never, node.clock.now())
  const effects = node.membership.tick(node.clock.now() + 150)
  const echoes = effects.filter((effect) => effect.type === 'exchange' && 'echo' in effect.message)
  t.equal(echoes.length, delayedEchoesMax)
})

test('a node whose port is blocked is not found unresponsive, and stops answering hedged reads', async (t) => {
  for (const size of [3, 12, 30]) {
    underSeeds(t, 5, (seed, say) => {
      const { fleet, node, peers } = fleetOf(size, { seed })
      block(fleet.firewalls, peers, [node])
      for (const round of [1, 2]) {
        for (const peer of peers) peer.perform(peer.membership.probeSilent(node.name, peer.clock.now()))
        fleet.run(950)
        t.strictSame(having(fleet, 'inbound-silence'), [node.name], say(`${size} members, round ${round}`))
        fleet.run(300)
      }
      t.strictSame([having(fleet, 'unresponsive'), having(fleet, 'cut-off')], [[], []], say(`${size} members`))
    })
  }
})

test('a node whose port is rejected counts neither as crashed nor as dead', async (t) => {
  for (const size of [2, 3, 12]) {
    underSeeds(t, 5, (seed, say) => {
      const { fleet, node, peers } = fleetOf(size, { seed })
      block(fleet.rejections, peers, [node])
      // One peer has to rely on its witnesses.
      if (size > 2) peers[0].connections.delete(node.instance)
      for (let round = 0; round < 20; round++) {
        for (const peer of peers) peer.perform(peer.membership.probeRefusing(node.name, peer.clock.now()))
        fleet.run(500)
      }
      if (size <= 3) t.equal(node.membership.detectorCounts.refutations, 0, say('it is not even suspected'))
      const deaths = peers.filter(({ membership }) => membership.detectorCounts.deaths > 0)
      t.strictSame([having(fleet, 'crashed'), deaths.length], [[], 0], say(`${size} members`))
    })
  }
})

test('a node whose port is rejected is safe too if it has connections to few of its peers', async (t) => {
  underSeeds(t, 2, (seed, say) => {
    const fleet = warmFleet(20, { seed, zoneOf: (name) => name, settings: { fanout: 1, heartbeatsPerMessage: 1 } })
    const [node, ...peers] = fleet.processes as [SimProcess, ...SimProcess[]]
    fleet.run(600)
    block(fleet.rejections, peers, [node])
    for (const peer of peers) peer.perform(peer.membership.probeRefusing(node.name, peer.clock.now()))
    fleet.run(1_500)
    const { refutations } = node.membership.detectorCounts
    fleet.run(4_000)
    t.strictSame([having(fleet, 'crashed'), fleet.falsePositives], [[], []], say('it is neither crashed nor dead'))
    t.equal(node.membership.detectorCounts.refutations, refutations, say('slow heartbeats do not make it a suspect'))
  })
})

test('the fixed witness is asked about a rejected port also while it is being probed itself', async (t) => {
  underSeeds(t, 2, (seed, say) => {
    const fleet = warmFleet(20, { seed, zoneOf: (name) => name, settings: { fanout: 1, heartbeatsPerMessage: 1 } })
    const [node, witness, ...others] = fleet.processes as [SimProcess, SimProcess, ...SimProcess[]]
    fleet.run(600)
    block(fleet.rejections, [witness, ...others], [node])
    // The probes of the witness stay open for as long as it is paused.
    witness.freeze()
    for (const peer of others)
      for (const { url } of [witness, node]) peer.perform(peer.membership.disconnected(url, peer.clock.now()))
    fleet.run(50)
    witness.thaw()
    fleet.run(1_500)
    t.strictSame([having(fleet, 'crashed'), fleet.falsePositives], [[], []], say('it is neither crashed nor dead'))
  })
})

test('the fixed witness is asked about a rejected port also while it is a suspect', async (t) => {
  underSeeds(t, 2, (seed, say) => {
    const fleet = warmFleet(20, { seed, zoneOf: (name) => name, settings: { fanout: 1, heartbeatsPerMessage: 1 } })
    const [node, witness, ...others] = fleet.processes as [SimProcess, SimProcess, ...SimProcess[]]
    const [template] = fleet.record(others[0] as SimProcess, 600)
    // The witness can refute the suspicion only when it runs again.
    witness.freeze()
    const rumours = [{ member: { ...witness.membership.self, status: 'suspect' } }]
    for (const { membership, clock } of others)
      membership.receive(-1, { ...template, type: 'gossip', rumours, heartbeats: [] } as never, clock.now())
    t.ok(
      others.every((peer) => peer.status(witness.name) === 'suspect'),
      say('the witness is a suspect'),
    )
    block(fleet.rejections, [witness, ...others], [node])
    for (const peer of others) peer.perform(peer.membership.disconnected(node.url, peer.clock.now()))
    // The peers have to wait for the witness, however soon the other relays report the refusal.
    fleet.run(500)
    witness.thaw()
    fleet.run(1_500)
    t.strictSame([having(fleet, 'crashed'), fleet.falsePositives], [[], []], say('it is neither crashed nor dead'))
  })
})

test('a crashed node is declared dead in time while the fixed witness is a frozen suspect', async (t) => {
  for (const hasSidecar of [false, true]) {
    underSeeds(t, 10, (seed, say) => {
      const { fleet, node, peers } = fleetOf(5, { seed })
      const [witness, ...others] = peers as [SimProcess, ...SimProcess[]]
      witness.freeze()
      const isSuspect = () => allSee(fleet, witness.name, 'suspect')
      t.not(fleet.msUntil(isSuspect, 7_000), undefined, say('the witness is a suspect'))
      // A sidecar keeps the connections of the crashed process open.
      if (hasSidecar) node.condition = 'down'
      else node.kill()
      for (const peer of others) peer.perform(peer.membership.disconnected(node.url, peer.clock.now()))
      const isDead = () => others.every((peer) => peer.status(node.name) === 'dead')
      const limitMs = hasSidecar ? 4_000 : 2_500
      t.not(fleet.msUntil(isDead, limitMs), undefined, say(`it is declared dead within ${limitMs} ms`))
    })
  }
})

test('a crashed node is declared dead in time if the fixed witness freezes at the same moment', async (t) => {
  for (const hasSidecar of [false, true]) {
    for (const size of [4, 12]) {
      underSeeds(t, 5, (seed, say) => {
        const { fleet, node, peers } = fleetOf(size, { seed })
        const [witness, ...others] = peers as [SimProcess, ...SimProcess[]]
        witness.freeze()
        if (hasSidecar) node.condition = 'down'
        else node.kill()
        const isDead = () => others.every((peer) => peer.status(node.name) === 'dead')
        const limitMs = hasSidecar ? 7_000 : 2_500
        t.not(fleet.msUntil(isDead, limitMs), undefined, say(`within ${limitMs} ms among ${size} members`))
      })
    }
  }
})

test('a reset of the connection that the fixed witness had open is a crash only once its own closes', async (t) => {
  for (const finder of ['replication', 'gossip']) {
    underSeeds(t, 3, (seed, say) => {
      const { fleet, node, peers } = fleetOf(8, { seed })
      const [witness, replica] = peers as [SimProcess, SimProcess]
      // The node sends nothing for a moment, and only the witness has a connection from it, as in a large fleet.
      node.freeze()
      fleet.run(20)
      for (const peer of peers.slice(1)) peer.connections.delete(node.instance)
      block(fleet.rejections, peers, [node])
      block(fleet.resets, [witness], [node])
      const { membership, clock } = replica
      if (finder === 'gossip') replica.perform(membership.disconnected(node.url, clock.now()))
      else replica.perform(membership.probeRefusing(node.name, clock.now()))
      fleet.run(100)
      t.strictSame([having(fleet, 'crashed'), replica.status(node.name)], [[], 'alive'], say(finder))
      node.kill()
      const foundMs = fleet.msUntil(() => allSee(fleet, node.name, 'dead'), 150)
      t.not(foundMs, undefined, say(`${finder}: a crash is found at once`))
    })
  }
})

test('a fixed witness that is too busy to probe still prevents a takeover, but not after a crash', async (t) => {
  for (const finder of ['replication', 'gossip', 'silence']) {
    underSeeds(t, 3, (seed, say) => {
      const { fleet, node, peers } = fleetOf(8, { seed })
      const [witness, replica] = peers as [SimProcess, SimProcess]
      const [template] = fleet.record(witness, 600)
      // Only the witness hears the node and has a connection from it, as in a large fleet.
      block(fleet.firewalls, [node], peers.slice(1))
      fleet.run(20)
      for (const peer of peers.slice(1)) peer.connections.delete(node.instance)
      block(finder === 'silence' ? fleet.firewalls : fleet.rejections, peers, [node])
      const probe = { ...template, type: 'probe', deadlineMs: 10_000, target: { name: node.name, peer: node.url } }
      for (let id = 1; id <= defaultSettings.indirectProbesMax; id++)
        witness.membership.receive(-id, probe as never, witness.clock.now())
      const { membership, clock } = replica
      if (finder === 'gossip') replica.perform(membership.disconnected(node.url, clock.now()))
      else if (finder === 'silence') replica.perform(membership.probeSilent(node.name, clock.now()))
      else replica.perform(membership.probeRefusing(node.name, clock.now()))
      fleet.run(finder === 'silence' ? 1_200 : 100)
      const takeovers = [...having(fleet, 'crashed'), ...having(fleet, 'unresponsive')]
      t.strictSame([takeovers, replica.membership.detectorCounts.deaths], [[], 0], say(finder))
      if (finder === 'silence') return
      node.kill()
      const foundMs = fleet.msUntil(() => allSee(fleet, node.name, 'dead'), 150)
      t.not(foundMs, undefined, say(`${finder}: a crash is found at once`))
    })
  }
})

test('a node soon repeats a failed contact with its fixed witness, and replaces a connection at once', async (t) => {
  const fleet = warmFleet(6, { seed: 1, settings: { gossipIntervalMs: 3_600_000, probeTimeoutMs: 3_600_000 } })
  const [node, witness, other] = fleet.processes as [SimProcess, SimProcess, SimProcess]
  const isConnected = () => witness.connections.has(node.instance)
  block(fleet.rejections, [node], [witness])
  fleet.run(1_000)
  t.notOk(isConnected())
  fleet.rejections.clear()
  t.not(fleet.msUntil(isConnected, 700), undefined, 'after a failure')
  witness.connections.clear()
  t.strictSame(node.membership.connectionOutdated(other.url, node.clock.now()), [])
  node.perform(node.membership.connectionOutdated(witness.url, node.clock.now()))
  t.not(fleet.msUntil(isConnected, 10), undefined, 'after a rotation of the secret')
})

test('a node contacts its fixed witness before their connection is idle for a minute', async (t) => {
  const fleet = warmFleet(6, { seed: 1, settings: { gossipIntervalMs: 3_600_000, probeTimeoutMs: 3_600_000 } })
  const [node, witness] = fleet.processes as [SimProcess, SimProcess]
  fleet.run(1_000)
  witness.connections.clear()
  t.not(
    fleet.msUntil(() => witness.connections.has(node.instance), 30_000),
    undefined,
  )
})

test('a crash that leaves connections open is found within 4 s, or as soon as they close', async (t) => {
  for (const size of [2, 3, 12]) {
    for (const closes of [false, true]) {
      underSeeds(t, 5, (seed, say) => {
        const { fleet, node, peers } = fleetOf(size, { seed })
        const [replica] = peers
        node.condition = 'down'
        replica.perform(replica.membership.probeRefusing(node.name, replica.clock.now()))
        fleet.run(100)
        t.strictSame(having(fleet, 'crashed'), [])
        if (closes) node.closeConnections()
        const isFound = () => allSee(fleet, node.name, 'dead') || (closes && replica.happened('crashed').length > 0)
        t.not(fleet.msUntil(isFound, closes ? 150 : 3_900), undefined, say(`${size} members, closes: ${closes}`))
      })
    }
  }
})

test('every replica learns of missed writes within a second, although no connection can leave', async (t) => {
  underSeeds(t, 5, (seed, say) => {
    const { fleet, node, peers } = fleetOf(missingWritesMax + 14, { seed, wire: true })
    block(fleet.rejections, [node], peers)
    for (const { name } of peers) {
      node.missingWrites.add(name)
      node.perform(node.membership.missesWrites(name, node.clock.now()))
    }
    fleet.run(1_000)
    t.equal(having(fleet, 'missed-writes-notice').length, peers.length, say('all are told'))
  })
})

test('a node that returns just after it has declared its peers dead does not make them dead to each other', async (t) => {
  underSeeds(t, 5, (seed, say) => {
    const { fleet, node, peers } = fleetOf(5, { seed })
    block(fleet.cuts, [node], peers)
    block(fleet.cuts, peers, [node])
    fleet.msUntil(() => node.membership.detectorCounts.deaths > 0, 60_000)
    fleet.heal()
    node.perform(node.membership.seekDead(node.clock.now()))
    fleet.run(2_000)
    const deaths = peers.map(({ membership }) => membership.detectorCounts.deaths)
    t.strictSame(deaths, [1, 1, 1, 1], say('each peer has seen only the death of that node'))
  })
})

test('a search of the dead members ends when they have answered or refused, but not while one is silent', async (t) => {
  for (const [size, state, ends] of [
    [3, 'up', true],
    [3, 'down', true],
    [3, 'silent', false],
    [soughtMembersMax + 3, 'down', true],
  ] as const) {
    const { fleet, node, peers } = fleetOf(size, { seed: 1 })
    const [template] = fleet.record(node, 600)
    for (const peer of peers) peer.loseHost()
    // The sender comes last, because the deaths that a dead member reports are disputed.
    const { from } = template as Gossip
    const members = [...peers.map(({ membership }) => membership.self).filter(({ name }) => name !== from.name), from]
    const rumours = members.map((member) => ({ member: { ...member, status: 'dead' } }))
    node.membership.receive(-1, { ...template, type: 'gossip', rumours, heartbeats: [] } as never, node.clock.now())
    for (const peer of peers) peer.condition = peer === peers[0] ? state : 'down'
    const effects = node.membership.seekDead(node.clock.now())
    t.equal(effects.filter(({ type }) => type === 'exchange').length, Math.min(soughtMembersMax, peers.length))
    node.perform(effects)
    fleet.run(400)
    t.equal(node.happened('sought-dead').length, ends ? 1 : 0, `${size} members, ${state}`)
  }
})
