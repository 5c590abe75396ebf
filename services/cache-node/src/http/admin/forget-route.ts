import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import * as Type from 'typebox'
import type { Authorizer } from '../../auth/authorizer.ts'
import type { WriteOffs } from '../../membership/write-offs.ts'
import { NoQuery } from '../schema.ts'

const schema = {
  operationId: 'forgetMember',
  summary: 'Write off a dead member, so that it is no longer reported as missing',
  description: 'Requires the admin permission, not only for single caches. The member can still return.',
  params: Type.Object({ name: Type.String() }),
  querystring: NoQuery,
  replies: {
    204: { description: 'The member is written off, or has left.' },
  },
  errors: [404, 409, 503],
}

export interface ForgetRouteOptions {
  /** Returns undefined until the node has a member list. */
  readonly writeOffs: () => WriteOffs | undefined
  readonly authorizer: Authorizer
}

/** DELETE /v1/members/{name} writes off a dead member. */
export const forgetRoute: FastifyPluginCallbackTypebox<ForgetRouteOptions> = (app, options, done) => {
  const { authorizer } = options
  app.delete('/v1/members/:name', { schema }, async ({ raw, params }, reply) => {
    authorizer.checkAdmin(authorizer.principalOf(raw), 'forget a member')
    const writeOffs = options.writeOffs()
    if (writeOffs === undefined) throw new RingholdError('RINGHOLD_NOT_READY', { retryAfterMs: 1_000 })
    writeOffs.forget(params.name)
    return reply.code(204).send()
  })
  done()
}
