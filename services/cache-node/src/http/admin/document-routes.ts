/** Serves the API reference (GET /openapi.json and GET /docs), which is generated at build time, and the root page. */
import { readFile } from 'node:fs/promises'
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import * as Type from 'typebox'
import { NoQuery } from '../schema.ts'

export interface DocumentRoutesOptions {
  /** The folder into which scripts/http-document.js has written the generated files. */
  readonly folder: URL
}

const documents = [
  {
    url: '/openapi.json',
    file: 'openapi.json',
    type: 'application/json',
    body: Type.Object({}, { additionalProperties: true }),
    operationId: 'getOpenapi',
    summary: 'Get the OpenAPI description of this API',
  },
  {
    url: '/docs',
    file: 'docs.html',
    type: 'text/html',
    body: Type.String(),
    operationId: 'getDocs',
    summary: 'Get the API reference as an HTML page',
  },
]

export const documentRoutes: FastifyPluginCallbackTypebox<DocumentRoutesOptions> = (app, { folder }, done) => {
  for (const { url, file, type, body, ...names } of documents) {
    const ok = {
      description: 'The document.',
      content: { [type]: body },
      headers: ['content-security-policy'],
    } as const
    const schema = { ...names, querystring: NoQuery, replies: { 200: ok } }
    app.get(url, { schema }, async (_request, reply) => {
      const bytes = await readFile(new URL(file, folder))
      // The Content Security Policy forbids scripts and external resources.
      reply.header('content-security-policy', "default-src 'none'; style-src 'unsafe-inline'")
      return reply.header('content-type', `${type}; charset=utf-8`).send(bytes)
    })
  }
  done()
}

export interface RootRouteOptions {
  readonly self: string
  /** The URL of the fleet's web console, if one is configured. */
  readonly consoleUrl: string | undefined
}

const schema = {
  operationId: 'getRoot',
  summary: 'Redirect a browser to the console, or list the main routes',
  replies: {
    200: 'text/plain',
    302: { description: 'The fleet has a console.', headers: ['location'] },
    404: { description: 'The Accept header does not list text/html.' },
  },
} as const

/** GET / redirects a browser to the console or lists the main routes. Clients that do not accept HTML get a 404. */
export const rootRoute: FastifyPluginCallbackTypebox<RootRouteOptions> = (app, { self, consoleUrl }, done) => {
  app.get('/', { schema }, async ({ headers }, reply) => {
    if (!headers.accept?.includes('text/html')) throw new RingholdError('RINGHOLD_ROUTE_NOT_FOUND')
    if (consoleUrl !== undefined) return reply.redirect(`${consoleUrl}/`, 302)
    reply.header('content-type', 'text/plain; charset=utf-8').header('cache-control', 'no-store')
    return textOf(self)
  })
  done()
}

function textOf(self: string): string {
  return `This is ${self}, a node of a Ringhold fleet.

  /v1/caches/default/keys?limit=9  list the keys of a cache
  /v1/caches/default/keys/{key}    GET, PUT or DELETE a value
  /v1/topology                     the members of the fleet
  /v1/stats, /metrics              statistics of this node
  /livez, /readyz                  liveness and readiness probes
  /docs                            the API reference

To see the whole fleet, run: ringhold console
`
}
