/** Gathers the client connections of all nodes into one list. */
import type { ClientsReply } from '@ringhold/cache-node'
import { fetchJson, type RequestOptions } from '../fleet/node-api.ts'
import type { Seed } from '../fleet/survey.ts'
import { askFleet, type MissingNode } from './ask-fleet.ts'

export type ClientConnection = { readonly node: string } & ClientsReply['clients'][number]

export interface FleetClients {
  readonly fleet: string
  readonly missing: readonly MissingNode[]
  /** All open connections by interface, including those beyond the limit. */
  readonly connections: ClientsReply['connections']
  readonly clients: readonly ClientConnection[]
}

/** The field by which each order sorts, highest first. */
export const clientOrders = { rate: 'commandsPerSecond', unread: 'unreadBytes', age: 'ageMs' } as const

export interface ClientsQuery {
  readonly limit: number
  readonly sort: keyof typeof clientOrders
}

/** Returns the first connections of the fleet in the given order. Rejects like `askFleet`. */
export async function gatherClients(
  seeds: readonly Seed[],
  options: RequestOptions,
  { limit, sort }: ClientsQuery,
): Promise<FleetClients> {
  const { fleet, answers, missing } = await askFleet(seeds, options, (target) =>
    fetchJson<ClientsReply>(target, `/v1/clients?limit=${limit}&sort=${sort}`, options),
  )
  const total = (kind: ClientConnection['interface']): number =>
    answers.reduce((sum, { answer }) => sum + answer.connections[kind], 0)
  const clients = answers.flatMap(({ node, answer }) => answer.clients.map((client) => ({ node, ...client })))
  const field = clientOrders[sort]
  return {
    fleet,
    missing,
    connections: { sdk: total('sdk'), http: total('http'), redis: total('redis') },
    clients: clients.sort((a, b) => b[field] - a[field]).slice(0, limit),
  }
}
