/**
 * Adds a request's `traceparent` (W3C Trace Context) to its log lines, so that they can be found from a trace. At log
 * level `debug`, every traced request and command is logged.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { parseTraceparent } from '@ringhold/sdk/internal/protocol'
import type { FastifyBaseLogger } from 'fastify'
import type { SessionHandler } from '../session/handler.ts'

/**
 * A logged URL path is cut to this many segments. That shows the route and the cache but not the key, which may be a
 * secret such as a session ID.
 */
const partsShown = 4

/** Returns a request's `traceparent` as a log field, or an empty object if the header is missing or invalid. */
export function traceOf({ headers }: IncomingMessage): { readonly traceparent?: string } {
  const traceparent = parseTraceparent(headers.traceparent)
  return traceparent === undefined ? {} : { traceparent }
}

/** Returns a function that logs each traced HTTP request, or undefined if debug logging is off. */
export function requestLog(
  logger: FastifyBaseLogger,
): ((request: IncomingMessage, response: ServerResponse) => void) | undefined {
  if (!isDebugEnabled(logger)) return undefined
  return (request, response) => {
    const trace = traceOf(request)
    if (trace.traceparent === undefined) return
    const begunAt = performance.now()
    const { method, url = '' } = request
    const path = url.split('?', 1)[0]?.split('/', partsShown).join('/')
    response.once('close', () => {
      const ms = Math.round(performance.now() - begunAt)
      logger.debug({ ...trace, method, path, status: response.statusCode, ms }, 'request completed')
    })
  }
}

/** Returns a function that logs each traced command when it completes, or undefined if debug logging is off. */
export function commandLog(logger: FastifyBaseLogger): SessionHandler['trace'] {
  if (!isDebugEnabled(logger)) return undefined
  return (received, { type, cache, operationType: command = type }) => {
    const traceparent = parseTraceparent(received)
    const begunAt = performance.now()
    return () => {
      const ms = Math.round((performance.now() - begunAt) * 1000) / 1000
      if (traceparent !== undefined) logger.debug({ traceparent, command, cache, ms }, 'command completed')
    }
  }
}

function isDebugEnabled({ level }: FastifyBaseLogger): boolean {
  return level === 'debug' || level === 'trace'
}
