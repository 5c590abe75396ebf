/**
 * Fetches the fleet's topology and computes its ring with the SDK's own ring code.
 *
 * k6 does not allow requests while it loads a script, so scripts must fetch the topology in `setup` or later.
 */
import http from 'k6/http'
import { Ring } from '../sdk/src/ring/index.ts'
import { nodes } from './settings.ts'

/** The fields of the GET /v1/topology response that the k6 scripts use. */
export interface Topology {
  readonly ringSeed: number
  readonly copies: number
  /** The ring checksum that the responding node computed. */
  readonly ring: string
  readonly members: readonly {
    readonly name: string
    readonly url: string
    readonly status: string
    readonly zone: string
    readonly weight: number
  }[]
}

/** Returns the topology from the first node that responds. */
export function fetchTopology(): Topology {
  for (const url of nodes) {
    const reply = http.get(`${url}/v1/topology`, { tags: { name: 'GET /v1/topology', op: 'topology' } })
    if (reply.status === 200 && typeof reply.body === 'string') return JSON.parse(reply.body) as Topology
  }
  throw new Error(`no node answers at ${nodes.join(', ')}; start a fleet (npm start) or set NODES`)
}

/** Computes the ring from a topology's alive and suspect members. */
export function ringOf(topology: Topology): Ring {
  return new Ring({ members: onRing(topology), seed: topology.ringSeed, copies: topology.copies })
}

/** Returns the members that own tokens, which are the alive and suspect ones. */
export function onRing(topology: Topology): Topology['members'] {
  return topology.members.filter(({ status }) => status === 'alive' || status === 'suspect')
}
