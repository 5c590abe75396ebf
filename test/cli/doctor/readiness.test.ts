import type { Status } from '@ringhold/sdk/internal/membership'
import { summaryOf } from '#cli/commands/doctor.js'
import type { Evidence } from '#cli/doctor/diagnosis.js'
import { unreadinessOf } from '#cli/doctor/readiness.js'
import type { NodeStats } from '#cli/fleet/node-api.js'
import { test } from '#tap'
import { surveyOf, topologyOf } from '../fleet/topologies.ts'

interface NodeB {
  readonly status?: Status
  readonly isSilent?: boolean
  readonly unready?: string
  readonly copies?: object
  readonly stretch?: number
}

const verdictOf = (count: number, b: NodeB) => unreadinessOf(evidenceOf(b), count)

/** Returns the responses of the nodes a and b, of which a is healthy. */
function evidenceOf(b: NodeB): Evidence {
  const statuses = { a: 'alive', b: b.status ?? 'alive' } as const
  const idle = { tokens: { claiming: 0 }, syncingTokens: 0, underReplicatedTokens: 0 }
  const nodes = Object.entries<NodeB>({ a: {}, b })
  const members = nodes.map(([name, { status = 'alive', isSilent }]) => {
    return {
      name,
      url: '',
      target: { url: '' },
      status,
      view: isSilent ? undefined : topologyOf(name, statuses),
      silence: undefined,
    }
  })
  const statsOf = ({ copies, stretch }: NodeB) => ({ copies: { ...idle, ...copies }, gossip: { stretch } }) as NodeStats
  const stats = new Map(nodes.map(([name, node]) => [name, statsOf(node)]))
  const health = new Map(nodes.map(([name, { unready }]) => [name, { unready, warnings: [], clockLeadMs: 0 }]))
  return { survey: surveyOf(members), stats, health }
}

test('a fleet is ready when enough nodes serve and nothing is changing, however busy they are', async (t) => {
  const cases: [count: number, b: NodeB, verdict: string | undefined][] = [
    [2, {}, undefined],
    [1, {}, undefined],
    [2, { stretch: 8 }, undefined],
    [1, { status: 'dead', isSilent: true }, undefined],
    [2, { status: 'left', isSilent: true }, 'only 1 of 2 nodes joined'],
    [1, { status: 'joining' }, 'b is joining'],
    [1, { status: 'leaving' }, 'b is leaving'],
    [2, { isSilent: true }, 'b is unreachable'],
    [2, { unready: 'the node is fenced' }, 'b is not ready: the node is fenced'],
    [2, { copies: { tokens: { claiming: 1 } } }, 'b is still rebalancing'],
    [2, { copies: { syncingTokens: 1 } }, 'b is still rebalancing'],
    [2, { copies: { underReplicatedTokens: 1 } }, 'b is still rebalancing'],
  ]
  for (const [count, b, verdict] of cases) t.equal(verdictOf(count, b), verdict, JSON.stringify([count, b]))
})

test('`doctor` calls all keys replicated only if no claim or sync keeps `wait` waiting', async (t) => {
  const start = 'No problems found: 2 nodes agree on the ring, and'
  t.equal(summaryOf(evidenceOf({}), []), `${start} all keys are fully replicated.`)
  for (const copies of [{ tokens: { claiming: 1 } }, { syncingTokens: 1 }]) {
    t.equal(verdictOf(2, { copies }), 'b is still rebalancing')
    t.equal(summaryOf(evidenceOf({ copies }), []), `${start} rebalancing has not finished yet.`)
  }
})
