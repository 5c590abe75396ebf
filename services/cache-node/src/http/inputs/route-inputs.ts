/**
 * Compares each request with what its route declares in its schema: `fields`, `querystring`, and `takes` or `body`.
 *
 *      a part that the route takes                                  ─► the route reads it
 *      any other prefix or condition, if the route `destroys`       ─► 400, and nothing changes
 *      a misspelled TTL or tags header, without the right one       ─► 400, and nothing changes
 *      any other part                                               ─► ringhold-warning, and the status stays
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { headerNames, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { FastifyInstance, FastifyReply, FastifyRequest, FastifySchema, preHandlerHookHandler } from 'fastify'
import { hasBody } from '../../net/strictness.ts'
import { quoted } from '../../net/validation-errors.ts'
import type { Body } from '../keys/body.ts'
import { anyValue, type Destruction } from '../schema.ts'
import { checkUnusedBody, tooBroad } from './unused-body.ts'
import { conditionHeaders, type UnusedHeader, unusedHeadersOf } from './unused-headers.ts'
import { ignoredHeader, warn, withWarning } from './warnings.ts'

const ignoredBody = 'the body was ignored; this route takes none'

/** Checks the requests of all routes that are added afterwards. */
export function checkRouteInputs(app: FastifyInstance): void {
  app.addHook('onRoute', (route) => {
    const { schema = {}, method, onRequest = [], preHandler = [] } = route
    const check: preHandlerHookHandler = (request, reply, next) => {
      const unused = unusedHeadersOf(request.raw.headers, schema.fields)
      if (unused !== undefined) {
        for (const header of unused) {
          if (schema.destroys && narrows(header, request, schema.destroys))
            throw tooBroad(`the header "${header.name}"`, schema.destroys.scope)
          if (prolongs(header, request, schema))
            throw new RingholdError('RINGHOLD_BAD_REQUEST', {
              detail: `the header "${header.name}" is unknown; ${header.reason}`,
            })
          warn(reply.raw, ignoredHeader(header.name, header.reason))
        }
      }
      checkQuery(request, reply, schema)
      checkBody(request, reply, schema)
      next()
    }
    route.preHandler = [check, preHandler].flat()
    if (method !== 'GET' && method !== 'HEAD' && schema.takes?.content !== anyValue)
      route.onRequest = [dropTypeOfEmptyBody, onRequest].flat()
  })
}

/** Returns the warning header for a GET or HEAD that is served outside the router, or undefined if it needs none. */
export function readWarningOf(request: IncomingMessage, fields: object): string | undefined {
  const first = hasBody(request) ? ignoredBody : undefined
  return unusedHeadersOf(request.headers, fields)?.reduce(withUnusedHeader, first) ?? first
}

/** Adds the warnings of `readWarningOf` to a reply. */
export function checkReadInputs(response: ServerResponse, fields: object): void {
  const warning = readWarningOf(response.req, fields)
  if (warning !== undefined) response.setHeader(headerNames.warning, warning)
}

function withUnusedHeader(field: string | undefined, { name, reason }: UnusedHeader): string | undefined {
  return withWarning(field, ignoredHeader(name, reason))
}

/** Many clients send a Content-Type without a body. */
function dropTypeOfEmptyBody({ raw }: FastifyRequest, _reply: FastifyReply, next: () => void): void {
  if (!hasBody(raw)) raw.headers['content-type'] = undefined
  next()
}

/** Returns whether an unused header would have spared entries that the request deletes or overwrites. */
function narrows(
  { name, meant }: UnusedHeader,
  { headers, query, body }: FastifyRequest,
  destroys: Destruction,
): boolean {
  const value = headers[name]
  if (value === '' || destroys.when?.(body) === false) return false
  if (meant === 'prefix') return destroys.scope !== 'key' && value !== (query as { prefix?: string }).prefix
  if (meant === headerNames.tags) return destroys.scope === 'cache'
  // Only existing entries can be deleted anyway.
  if (meant === 'if-match' && value === '*' && destroys.scope !== 'key') return false
  // The SDK's names for the conditions take other values than the headers that they stand for.
  if (/(?:version|present|absent)$/.test(name) && (value === 'false' || meant in headers)) return false
  return conditionHeaders.includes(meant) && (name === meant || value !== headers[meant])
}

/** Returns whether ignoring a misspelled header would let an entry outlive its TTL or the invalidation of its tags. */
function prolongs({ name, meant }: UnusedHeader, { headers }: FastifyRequest, { fields = {} }: FastifySchema): boolean {
  if (meant !== headerNames.ttl && meant !== headerNames.tags) return false
  return meant in fields && !(meant in headers) && headers[name] !== ''
}

/** A route that has a `querystring` has already refused other parameters. */
function checkQuery(request: FastifyRequest, reply: FastifyReply, { querystring }: FastifySchema): void {
  const query = request.query as { readonly prefix?: string }
  if (querystring === undefined) {
    for (const name in query) warn(reply.raw, `the query parameter ${quoted(name)} was ignored; this route takes none`)
  } else if (query.prefix?.includes('*'))
    warn(reply.raw, `the prefix ${quoted(query.prefix)} is literal text, not a pattern, so "*" matches only itself`)
}

function checkBody(request: FastifyRequest, reply: FastifyReply, { takes, body, destroys }: FastifySchema): void {
  if (takes !== undefined || body !== undefined || !hasBody(request.raw)) return
  if (destroys === undefined || checkUnusedBody(request, (request.body as Body).bytes, destroys.scope))
    warn(reply.raw, ignoredBody)
}
