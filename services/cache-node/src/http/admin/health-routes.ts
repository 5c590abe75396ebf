import type { IncomingMessage } from 'node:http'
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import * as Type from 'typebox'
import { isPlaintextProbe } from '../../net/plaintext.ts'
import { type Notice, readinessHeader, type Unreadiness } from '../../observability/health.ts'
import type { SettingNotice } from './setting-notices.ts'

const Live = Type.Object({ status: Type.Literal('live') })
const Ready = Type.Object({
  status: Type.Literal('ready'),
  warnings: Type.Optional(Type.Array(Type.String())),
  notices: Type.Optional(
    Type.Array(Type.Object({ code: Type.String(), node: Type.String(), text: Type.String(), advice: Type.String() })),
  ),
})

export interface HealthOptions {
  readonly unreadiness: () => Unreadiness
  /** Returns why the node stays out of a running fleet, if it does. */
  readonly obstacle?: () => string | undefined
  /** Returns messages about problems that need attention but do not stop the node from serving. Default: none. */
  readonly warnings?: () => readonly string[]
  /** Returns advice about settings that are probably mistakes, each with the node's name. Default: none. */
  readonly notices?: (request: IncomingMessage) => readonly ((Notice | SettingNotice) & { readonly node: string })[]
}

/**
 * The health probes. GET /livez succeeds while the process responds, and GET /readyz while the node is a serving member
 * of its fleet. Its first success waits until the node's ring tokens are fully replicated. Neither contacts a peer.
 */
export const healthRoutes: FastifyPluginCallbackTypebox<HealthOptions> = (app, options, done) => {
  app.get(
    '/livez',
    {
      schema: {
        operationId: 'checkLiveness',
        summary: 'Liveness probe: check that the process responds',
        response: { 200: Live },
      },
    },
    async () => ({ status: 'live' }) as const,
  )
  app.get(
    '/readyz',
    {
      schema: {
        operationId: 'checkReadiness',
        summary:
          'Readiness probe: check that the node has joined its fleet, has received its copies and serves requests',
        response: { 200: Ready },
        replies: { 503: { description: 'The node is joining, leaving or recovering from a network partition.' } },
      },
    },
    async ({ raw }, reply) => {
      const why = options.unreadiness()
      // The explanations name hosts and nodes, so a port that requires TLS does not send them in plaintext.
      const obstacle = isPlaintextProbe(raw) ? undefined : options.obstacle?.()
      if (why !== undefined) {
        if (readinessHeader in raw.headers) reply.header(readinessHeader, why)
        const detail = `the node is ${why}${obstacle ? `: ${obstacle}` : ''}`
        throw new RingholdError('RINGHOLD_NOT_READY', { detail, retryAfterMs: 1_000 })
      }
      if (isPlaintextProbe(raw)) return { status: 'ready' } as const
      const notices = [...(options.notices?.(raw) ?? [])]
      const warnings = [...(options.warnings?.() ?? []), ...(obstacle ? [obstacle] : [])]
      return {
        status: 'ready',
        ...(warnings.length > 0 && { warnings }),
        ...(notices.length > 0 && { notices }),
      } as const
    },
  )
  done()
}
