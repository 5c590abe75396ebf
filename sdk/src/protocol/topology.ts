/** The topology document, which contains everything that a client needs to compute the ring itself. */

import { type Status, statuses } from '../membership/index.ts'
import { maxMembers, maxWeight, Ring } from '../ring/index.ts'
import { RingholdError } from './errors.ts'

export interface TopologyMember {
  readonly name: string
  /** The URL that the node advertises to clients, without a trailing slash. */
  readonly url: string
  readonly status: Status
  readonly incarnation: number
  readonly zone: string
  readonly weight: number
  /** True if the member is dead and is not expected back, because it was replaced or an operator has forgotten it. */
  readonly isWrittenOff?: boolean
}

/** The response body of `GET /v1/topology`. Its ETag changes whenever any field changes. */
export interface Topology {
  readonly fleet: string
  /**
   * The IDs that the fleet answers to, with the preferred one first. A fleet has several if it has formed from nodes
   * that started alone. A node that is still joining sends none.
   */
  readonly fleetIds?: readonly string[] | undefined
  readonly ringSeed: number
  /** The replication factor: the number of owners of each ring token. */
  readonly copies: number
  readonly tokens: number
  /** The ring checksum. */
  readonly ring: string
  /** Name of the responding node. */
  readonly node: string
  /** All members known to the node, sorted by name. Only alive and suspect members are on the ring. */
  readonly members: readonly TopologyMember[]
}

/** Returns whether a member with this status owns ring tokens. */
export function isOnRing(status: Status): boolean {
  return status === 'alive' || status === 'suspect'
}

/** Computes the ring for a topology. */
export function ringOf(topology: Pick<Topology, 'members' | 'ringSeed' | 'copies'>): Ring {
  const members = topology.members.filter(({ status }) => isOnRing(status))
  return new Ring({ members, seed: topology.ringSeed, copies: topology.copies })
}

/** Parses the response body of `GET /v1/topology`. Throws `RINGHOLD_BAD_REPLY` if it is not a valid topology. */
export function readTopology(body: Uint8Array): Topology {
  let parsed: unknown
  try {
    parsed = JSON.parse(new TextDecoder().decode(body))
  } catch (cause) {
    throw new RingholdError('RINGHOLD_BAD_REPLY', { detail: 'the topology response is not valid JSON', cause })
  }
  if (!isTopology(parsed))
    throw new RingholdError('RINGHOLD_BAD_REPLY', { detail: 'the response is not a valid topology' })
  return parsed
}

function isTopology(value: unknown): value is Topology {
  if (typeof value !== 'object' || value === null) return false
  const { fleet, fleetIds, ringSeed, copies, ring, node, members } = value as Partial<Record<keyof Topology, unknown>>
  return (
    [fleet, ring, node].every((text) => typeof text === 'string') &&
    (fleetIds === undefined || (Array.isArray(fleetIds) && fleetIds.every(isFleetId))) &&
    Number.isInteger(ringSeed) &&
    isIntegerFrom(1, copies) &&
    Array.isArray(members) &&
    members.length <= maxMembers &&
    members.every(isTopologyMember) &&
    new Set(members.map(({ name }: TopologyMember) => name)).size === members.length
  )
}

/** Returns whether a value can be a fleet ID, which must fit into a header. */
export function isFleetId(value: unknown): value is string {
  return typeof value === 'string' && /^[\w-]{1,64}$/.test(value)
}

function isTopologyMember(value: unknown): value is TopologyMember {
  if (typeof value !== 'object' || value === null) return false
  const { name, url, status, zone, weight } = value as Partial<Record<keyof TopologyMember, unknown>>
  return (
    [name, url, zone].every((text) => typeof text === 'string') &&
    statuses.includes(status as Status) &&
    isIntegerFrom(1, weight) &&
    (weight as number) <= maxWeight
  )
}

function isIntegerFrom(least: number, value: unknown): boolean {
  return Number.isInteger(value) && (value as number) >= least
}
