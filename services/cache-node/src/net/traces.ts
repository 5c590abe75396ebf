/**
 * Adds a request's `traceparent` (W3C Trace Context) to its log lines, so that they can be found from a trace. At log
 * level `debug`, every traced request and command is logged.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { FastifyBaseLogger } from 'fastify'
import type { SessionHandler } from '../session/handler.ts'

const wellFormed = /^[\da-f]{2}-[\da-f]{32}-[\da-f]{16}-[\da-f]{2}$/
/** Of a path: its route and cache. Keys may be secrets, as those of sessions are. */
const partsShown = 4

/** traceOf returns what a log line about the request is to have: nothing, if the request belongs to no trace. */
export function traceOf({ headers }: IncomingMessage): { readonly traceparent?: string } {
  const { traceparent } = headers
  return typeof traceparent === 'string' && wellFormed.test(traceparent) ? { traceparent } : {}
}

/** requestLog returns what logs requests that belong to a trace; undefined where nobody would read it. */
export function requestLog(
  logger: FastifyBaseLogger,
): ((request: IncomingMessage, response: ServerResponse) => void) | undefined {
  if (!isTalkative(logger)) return undefined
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

/** commandLog returns what logs commands that belong to a trace, when they end; undefined where nobody would read it. */
export function commandLog(logger: FastifyBaseLogger): SessionHandler['trace'] {
  if (!isTalkative(logger)) return undefined
  return (traceparent, { type: command, cache }) => {
    const begunAt = performance.now()
    return () => {
      const ms = Math.round((performance.now() - begunAt) * 1000) / 1000
      if (wellFormed.test(traceparent)) logger.debug({ traceparent, command, cache, ms }, 'command completed')
    }
  }
}

function isTalkative({ level }: FastifyBaseLogger): boolean {
  return level === 'debug' || level === 'trace'
}
