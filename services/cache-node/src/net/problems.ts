/**
 * Converts every error into an application/problem+json reply, whether it comes from Ringhold, Fastify or Node's HTTP
 * parser.
 */
import { STATUS_CODES } from 'node:http'
import { etagOf, headerNames, problemOf, RingholdError } from '@ringhold/sdk/protocol'
import type { FastifyError, FastifyInstance, FastifyReply } from 'fastify'
import { traceOf } from './traces.ts'
import { validationDetail } from './validation-errors.ts'

/** ProblemReply is the reply that carries an error. */
export interface ProblemReply {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: Buffer
}

/** problemReply makes the reply of the node `self` to a request that failed. */
export function problemReply(error: RingholdError, self: string): ProblemReply {
  const { ring, version, retryAfterMs } = error.facts
  const body = Buffer.from(JSON.stringify(problemOf(error, self)))
  const headers = {
    'content-type': 'application/problem+json',
    'content-length': String(body.length),
    'cache-control': 'no-store',
    ...(error.status === 401 && { 'www-authenticate': 'Bearer' }),
    ...(ring !== undefined && { [headerNames.ring]: ring }),
    ...(version !== undefined && { etag: etagOf(version) }),
    ...(retryAfterMs !== undefined && { 'retry-after': String(Math.ceil(retryAfterMs / 1000)) }),
  }
  return { status: error.status, headers, body }
}

/** sendProblem answers a request of a route with an error. */
export function sendProblem(reply: FastifyReply, error: RingholdError, self: string): FastifyReply {
  const { status, headers, body } = problemReply(error, self)
  // As bytes: Fastify would add a charset, which this media type does not have.
  return reply.code(status).headers(headers).send(body)
}

/** rawProblem is a whole reply for a connection whose request never became one: too large a head, or no HTTP at all. */
export function rawProblem(error: RingholdError, self: string): Buffer {
  const { status, headers, body } = problemReply(error, self)
  const fields = { date: new Date().toUTCString(), ...headers, connection: 'close' }
  const lines = Object.entries(fields).map(([name, value]) => `${name}: ${value}\r\n`)
  return Buffer.concat([Buffer.from(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${lines.join('')}\r\n`), body])
}

/** answerProblems makes an instance answer all errors of its routes with problems; what is our own fault is logged. */
export function answerProblems(app: FastifyInstance, self: string): void {
  app.setErrorHandler<Error>((raised, request, reply) => {
    const error = codedError(raised, request.url)
    if (error.code === 'RINGHOLD_INTERNAL')
      request.log.error({ err: raised, ...traceOf(request.raw) }, 'a request failed')
    return sendProblem(reply, error, self)
  })
}

/** codedError gives any error its code: errors of ours as they are, client errors of Fastify by what they mean. */
export function codedError(raised: Error, url: string): RingholdError {
  if (raised instanceof RingholdError) return raised
  const { code, statusCode = 500, message, validation, validationContext } = raised as Partial<FastifyError> & Error
  switch (code) {
    case 'FST_ERR_CTP_BODY_TOO_LARGE':
      return new RingholdError('RINGHOLD_VALUE_TOO_LARGE')
    case 'FST_ERR_CTP_INVALID_MEDIA_TYPE':
      return new RingholdError('RINGHOLD_BAD_CONTENT', {
        detail: 'the Content-Type header is not a valid media type, such as text/plain',
      })
    case 'FST_ERR_BAD_URL':
      return hasKey(url)
        ? new RingholdError('RINGHOLD_BAD_KEY', { detail: 'the key is not valid percent-encoded UTF-8' })
        : new RingholdError('RINGHOLD_BAD_REQUEST', { detail: 'the path is not valid percent-encoded UTF-8' })
  }
  if (validation !== undefined) {
    return new RingholdError('RINGHOLD_BAD_REQUEST', { detail: validationDetail(validation, validationContext) })
  }
  if (statusCode < 500) return new RingholdError('RINGHOLD_BAD_REQUEST', { detail: message })
  return new RingholdError('RINGHOLD_INTERNAL', { cause: raised })
}

/** unreadable is the error of a request that Node's parser gave up, with the status that Node has for it. */
export function unreadable({ code }: NodeJS.ErrnoException): RingholdError {
  const detail = `the request is not valid HTTP (${code})`
  switch (code) {
    case 'ERR_HTTP_REQUEST_TIMEOUT':
      return new RingholdError('RINGHOLD_REQUEST_TIMEOUT')
    case 'HPE_HEADER_OVERFLOW':
      return new RingholdError('RINGHOLD_HEAD_TOO_LARGE')
    case 'HPE_CHUNK_EXTENSIONS_OVERFLOW':
      return new RingholdError('RINGHOLD_VALUE_TOO_LARGE', { detail })
    default:
      return new RingholdError('RINGHOLD_BAD_REQUEST', { detail })
  }
}

function hasKey(url: string): boolean {
  return url.startsWith('/v1/caches/') || url.startsWith('/v1/explain/')
}

/**
 * A request that matches no route gets 405 with an Allow header if its path has routes for other methods, and 404
 * otherwise.
 */
/** Served is a path, as a router has it, and the methods that are answered there. */
export interface Served {
  readonly url: string
  readonly methods: readonly string[]
}

/** answerUnknownRoutes must be called before the routes are added. `beside` is what is served without a route. */
export function answerUnknownRoutes(app: FastifyInstance, self: string, beside: readonly Served[]): void {
  const methodsOf = new Map(beside.map(({ url, methods }) => [url, new Set(methods)]))
  app.addHook('onRoute', ({ url, method }) => {
    const known = methodsOf.get(url) ?? new Set()
    for (const each of [method].flat()) known.add(each)
    methodsOf.set(url, known)
  })
  app.setNotFoundHandler((request, reply) => {
    const path = request.url.split('?', 1)[0] as string
    for (const [pattern, methods] of methodsOf) {
      if (!matches(pattern, path)) continue
      reply.header('allow', [...methods].sort().join(', '))
      return sendProblem(reply, new RingholdError('RINGHOLD_METHOD_NOT_ALLOWED'), self)
    }
    return sendProblem(reply, new RingholdError('RINGHOLD_ROUTE_NOT_FOUND'), self)
  })
}

function matches(pattern: string, path: string): boolean {
  const wanted = pattern.split('/')
  const segments = path.split('/')
  return wanted.length === segments.length && wanted.every((part, at) => part.startsWith(':') || part === segments[at])
}
