import type { Status } from '@ringhold/sdk/internal/membership'
import { ringOf, type Topology } from '@ringhold/sdk/internal/protocol'
import type { NodeStats } from '#cli/fleet/node-api.js'
import type { Survey, SurveyedMember } from '#cli/fleet/survey.js'

/** Returns the topology that a node with these member statuses would report, including the correct ring checksum. */
export function topologyOf(node: string, statuses: Readonly<Record<string, Status>>): Topology {
  const members = Object.entries(statuses).map(([name, status]) => ({
    name,
    url: `http://${name}.test`,
    status,
    incarnation: 1,
    zone: '',
    weight: 1,
  }))
  const facts = { fleet: 'test', ringSeed: 7, copies: 2, tokens: 16_384, node, members }
  return { ...facts, ring: ringOf(facts).checksum }
}

export function surveyOf(members: readonly SurveyedMember[]): Survey {
  return { fleet: 'test', identity: { fleet: 'test' }, members, strangers: [], silentSeeds: [] }
}

/** Returns the statistics of a node that has nothing to report, apart from the given fields. */
export function statsWith({ gossip, copies, ...fields }: Record<string, unknown>): NodeStats {
  const recentRefusals = { hasThrottled: false, certificates: [] }
  const quiet = {
    recentRefusals,
    release: '1.0.0',
    accounts: {},
    cacheReads: {},
    hotKeys: [],
    rejectedFiles: [],
    failedHandshakes: [],
  }
  return {
    ...quiet,
    placement: { machineBytes: 2 ** 40 },
    gossip: { stretch: 1, brokenLinks: [], ...(gossip as object) },
    copies: { underReplicatedTokens: 0, underReplicatedEntries: 0, incompleteHandovers: [], ...(copies as object) },
    ...fields,
  } as unknown as NodeStats
}
