/** Reports the parts of a request that were ignored or probably misread, in the `ringhold-warning` response header. */
import type { ServerResponse } from 'node:http'
import { headerNames, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { FastifyReply, FastifyRequest } from 'fastify'

/** The most characters of warnings in a reply. By default, nginx refuses a reply with more than 4 KiB of headers. */
export const warningCharsMax = 2_048
const omission = 'further warnings were left out'

/** Adds a warning to a reply. Returns false if the header is full. */
export function warn(response: ServerResponse, text: string): boolean {
  const field = withWarning(response.getHeader(headerNames.warning) as string | undefined, text)
  response.setHeader(headerNames.warning, field)
  return !field.endsWith(omission)
}

/** Returns the header's value with one more warning, in printable ASCII. */
export function withWarning(field: string | undefined, text: string): string {
  if (field?.endsWith(omission)) return field
  const start = field === undefined ? '' : `${field}, `
  const ascii = text.replaceAll('…', '...').replace(/[^ -~]/gu, (other) => `\\u{${other.codePointAt(0)?.toString(16)}}`)
  return start + (start.length + ascii.length > warningCharsMax ? omission : ascii)
}

/** Returns the warning for a request header that had no effect. */
export function ignoredHeader(name: string, reason: string): string {
  return `the header "${name}" was ignored; ${reason}`
}

/** Reads a header on a route that serves a request even if the header is invalid. The error becomes a warning. */
export function readOrWarn<T>(reply: FastifyReply, name: string, read: (request: FastifyRequest) => T): T | undefined {
  try {
    return read(reply.request)
  } catch (error) {
    if (!(error instanceof RingholdError)) throw error
    warn(reply.raw, ignoredHeader(name, error.facts.detail ?? error.message))
    return undefined
  }
}
