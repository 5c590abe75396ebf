import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { RingholdError } from '@ringhold/sdk/protocol'
import * as Type from 'typebox'

/** Why the node should get no requests now; undefined when it should. */
export type Unreadiness = 'joining' | 'fenced' | 'leaving' | undefined

const Live = Type.Object({ status: Type.Literal('live') })
const Ready = Type.Object({ status: Type.Literal('ready'), warnings: Type.Optional(Type.Array(Type.String())) })

export interface HealthOptions {
  readonly unreadiness: () => Unreadiness
  /** What is to be put right though the node serves, in sentences. Default: nothing. */
  readonly warnings?: () => readonly string[]
}

/** GET /livez: the process answers. GET /readyz: it is a member of its fleet and not about to go. Neither asks a peer. */
export const healthRoutes: FastifyPluginCallbackTypebox<HealthOptions> = (app, options, done) => {
  app.get(
    '/livez',
    { schema: { summary: 'Liveness probe: check that the process responds', response: { 200: Live } } },
    async () => ({ status: 'live' }) as const,
  )
  app.get(
    '/readyz',
    {
      schema: {
        summary: 'Readiness probe: check that the node has joined its fleet and serves requests',
        response: { 200: Ready },
      },
    },
    async () => {
      const why = options.unreadiness()
      const warnings = [...(options.warnings?.() ?? [])]
      if (why === undefined) return { status: 'ready', ...(warnings.length > 0 && { warnings }) } as const
      throw new RingholdError('RINGHOLD_NOT_READY', { detail: `the node is ${why}`, retryAfterMs: 1_000 })
    },
  )
  done()
}
