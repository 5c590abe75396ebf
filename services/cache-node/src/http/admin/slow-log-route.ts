import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { checkCacheName } from '@ringhold/sdk/internal/protocol'
import type { Static } from 'typebox'
import * as Type from 'typebox'
import type { Authorizer } from '../../auth/authorizer.ts'
import { isRestricted, visibleEntries } from '../../auth/visibility.ts'
import { clientInterfaces } from '../../observability/client-list.ts'
import { type SlowLog, slowEntriesMax, waitCauses } from '../../observability/slow-log.ts'
import { Count, limitDefault, listQuery } from '../schema.ts'

/** The body of GET /v1/slowlog. */
export type SlowLogReply = Static<typeof SlowLogReply>

const SlowLogReply = Type.Object({
  node: Type.String(),
  thresholdMs: Type.Integer({ description: 'The duration from which a command counts as slow.' }),
  skipped: Type.Integer({ description: 'The slow commands that were not recorded, because too many came at once.' }),
  isRestricted: Type.Boolean({ description: 'Whether the access token may not see some caches, or the clients.' }),
  commands: Type.Array(
    Type.Object({
      id: Count,
      time: Type.String({ description: 'When the command ended, in ISO 8601.' }),
      durationMs: Type.Number(),
      command: Type.String(),
      cache: Type.String(),
      key: Type.Optional(Type.String()),
      bytes: Type.Integer({ description: 'The size of the data that was sent or returned, whichever is larger.' }),
      waitedFor: Type.Enum([...waitCauses]),
      peer: Type.Optional(Type.String({ description: 'The replica or node that the command waited for.' })),
      error: Type.Optional(Type.String({ description: 'The error code, if the command failed.' })),
      client: Type.Object({
        interface: Type.Enum([...clientInterfaces, 'peer']),
        id: Type.Optional(Count),
        name: Type.Optional(Type.String()),
        address: Type.Optional(Type.String()),
        accessToken: Type.Optional(Type.String({ description: 'The name of the access token.' })),
      }),
    }),
  ),
})

const cache = Type.Optional(Type.String({ description: 'Include only the commands on this cache.' }))

const schema = {
  operationId: 'listSlowCommands',
  summary: 'List the recent slow commands of this node, newest first',
  description: 'Includes the caches that the access token may read. Identifies clients only with the admin permission.',
  ...listQuery(slowEntriesMax, { cache }),
  response: { 200: SlowLogReply },
}

export interface SlowLogRouteOptions {
  readonly self: string
  readonly slowLog: SlowLog
  readonly authorizer: Authorizer
}

/** GET /v1/slowlog lists the slow commands that the access token may see. */
export const slowLogRoute: FastifyPluginCallbackTypebox<SlowLogRouteOptions> = (
  app,
  { self, slowLog, authorizer },
  done,
) => {
  app.get('/v1/slowlog', { schema }, async ({ raw, query: { cache, limit = limitDefault } }, reply) => {
    const principal = authorizer.principalOf(raw)
    if (cache !== undefined) {
      checkCacheName(cache)
      authorizer.checkPermission(principal, { type: 'get', cache })
    }
    const commands = visibleEntries(slowLog.entries, principal)
      .filter((entry) => cache === undefined || entry.cache === cache)
      .slice(0, Number(limit))
      .map(({ wallMs, ...entry }) => ({ ...entry, time: new Date(wallMs).toISOString() }))
    const { thresholdMs, skipped } = slowLog
    reply.header('cache-control', 'no-store')
    return { node: self, thresholdMs, skipped, isRestricted: isRestricted(principal), commands } as SlowLogReply
  })
  done()
}
