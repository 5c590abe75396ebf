/** GET /openapi.json and GET /docs: what the routes take and answer, as it was written when the program was built. */
import { readFile } from 'node:fs/promises'
import type { FastifyPluginCallbackTypebox } from '@fastify/type-provider-typebox'
import { NoQuery } from '../schema.ts'

export interface DocumentRoutesOptions {
  /** Where scripts/http-document.js has written them. */
  readonly folder: URL
}

const documents = [
  {
    url: '/openapi.json',
    file: 'openapi.json',
    type: 'application/json',
    summary: 'Get the OpenAPI description of this API',
  },
  { url: '/docs', file: 'docs.html', type: 'text/html', summary: 'Get the API reference as an HTML page' },
]

export const documentRoutes: FastifyPluginCallbackTypebox<DocumentRoutesOptions> = (app, { folder }, done) => {
  for (const { url, file, type, summary } of documents) {
    const schema = { summary, querystring: NoQuery, replies: { 200: type } }
    app.get(url, { schema }, async (_request, reply) => {
      const bytes = await readFile(new URL(file, folder))
      // No script, and nothing from elsewhere.
      reply.header('content-security-policy', "default-src 'none'; style-src 'unsafe-inline'")
      return reply.header('content-type', `${type}; charset=utf-8`).send(bytes)
    })
  }
  done()
}
