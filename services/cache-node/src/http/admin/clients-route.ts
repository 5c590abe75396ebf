import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import type { Static } from 'typebox'
import * as Type from 'typebox'
import type { Authorizer } from '../../auth/authorizer.ts'
import { type ClientList, type ClientRecord, clientInterfaces } from '../../observability/client-list.ts'
import { Count, limitDefault, listQuery } from '../schema.ts'

/** The most connections in one reply. */
export const listedClientsMax = 1_000

/** The body of GET /v1/clients. */
export type ClientsReply = Static<typeof ClientsReply>

const ClientsReply = Type.Object({
  node: Type.String(),
  connections: Type.Object(
    { sdk: Count, http: Count, redis: Count },
    { description: 'All open connections, listed or not.' },
  ),
  clients: Type.Array(
    Type.Object({
      id: Count,
      interface: Type.Enum([...clientInterfaces]),
      name: Type.Optional(Type.String()),
      address: Type.String(),
      accessToken: Type.Optional(Type.String({ description: 'The name of the access token.' })),
      commands: Count,
      commandsPerSecond: Type.Number({ description: 'The average of the last 5 to 10 seconds.' }),
      subscriptions: Type.Optional(Type.Integer({ description: 'Channels and patterns. Absent if there are none.' })),
      unreadBytes: Type.Integer({ description: 'Replies and messages that the client has not read yet.' }),
      ageMs: Count,
      idleMs: Count,
    }),
  ),
})

const measures = {
  rate: (record: ClientRecord, now: number): number => record.commandsPerSecond(now),
  unread: (record: ClientRecord): number => record.unreadBytes,
  age: (record: ClientRecord): number => -record.id,
}

const sort = Type.Optional(
  Type.Enum(['rate', 'unread', 'age'], { description: 'The highest come first. Default: rate.' }),
)

const schema = {
  operationId: 'listClients',
  summary: 'List the client connections of this node',
  description: 'Requires the admin permission, not only for single caches.',
  ...listQuery(listedClientsMax, { sort }),
  response: { 200: ClientsReply },
}

export interface ClientsRouteOptions {
  readonly self: string
  readonly clients: ClientList
  readonly authorizer: Authorizer
}

/** GET /v1/clients lists the connections of all interfaces. */
export const clientsRoute: FastifyPluginCallbackTypebox<ClientsRouteOptions> = (
  app,
  { self, clients, authorizer },
  done,
) => {
  app.get('/v1/clients', { schema }, async ({ raw, query: { limit = limitDefault, sort = 'rate' } }, reply) => {
    authorizer.checkAdmin(authorizer.principalOf(raw), 'list the clients')
    const now = clients.now()
    const ranked = Array.from(clients.values(), (record) => ({ record, measure: measures[sort](record, now) }))
    const connections = { sdk: 0, http: 0, redis: 0 }
    for (const { record } of ranked) connections[record.interface]++
    const listed = ranked.sort((a, b) => b.measure - a.measure).slice(0, Number(limit))
    reply.header('cache-control', 'no-store')
    return { node: self, connections, clients: listed.map(({ record }) => rowOf(record, now)) }
  })
  done()
}

function rowOf(record: ClientRecord, now: number): ClientsReply['clients'][number] {
  const { id, name, address, accessToken, commands, subscriptions, unreadBytes } = record
  return {
    id,
    interface: record.interface,
    address,
    commands,
    commandsPerSecond: record.commandsPerSecond(now),
    unreadBytes,
    ageMs: Math.round(now - record.openedAt),
    idleMs: Math.round(record.idleMs(now)),
    ...(subscriptions > 0 && { subscriptions }),
    ...(name !== undefined && { name }),
    ...(accessToken !== undefined && { accessToken }),
  }
}
