/** Rejects requests that HTTP forbids but that Node's parser accepts. */
import type { IncomingMessage } from 'node:http'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { quoted } from './validation-errors.ts'

/** Throws RINGHOLD_BAD_REQUEST for ambiguous headers that a proxy could interpret differently (request smuggling). */
export function checkHead(request: IncomingMessage): void {
  const detail = ambiguityOf(request)
  if (detail !== undefined) throw new RingholdError('RINGHOLD_BAD_REQUEST', { detail })
}

/** Throws RINGHOLD_BAD_CONTENT if the body has a Content-Encoding, because values are stored and returned unchanged. */
export function checkCoding({ headers }: IncomingMessage): void {
  const coding = headers['content-encoding']
  if (coding === undefined || coding.toLowerCase() === 'identity') return
  throw new RingholdError('RINGHOLD_BAD_CONTENT', {
    detail: `Content-Encoding ${quoted(coding)} is not supported; send the body without this header`,
  })
}

/** Returns whether a request announces a body. A chunked one may still turn out to be empty. */
export function hasBody({ headers }: IncomingMessage): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0
}

function ambiguityOf({ headers, rawHeaders, httpVersion, httpVersionMajor }: IncomingMessage): string | undefined {
  if (httpVersionMajor < 1) return 'the request line has no HTTP version; use HTTP/1.1'
  const { expect, 'transfer-encoding': coding } = headers
  // Reject a Transfer-Encoding such as `gzip, chunked`, because Node.js would decode the chunks but leave the value
  // compressed. Node.js itself rejects encodings that do not end in `chunked`.
  if (coding !== undefined && /,\s*chunked$/i.test(coding))
    return `Transfer-Encoding ${quoted(coding)} is not supported; only "chunked" is`
  if (expect !== undefined && expect.toLowerCase() !== '100-continue')
    return `Expect ${quoted(expect)} is not supported; only "100-continue" is`
  let hosts = 0
  // Count the raw headers, because Node.js keeps the first Host header and silently drops the others.
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = rawHeaders[at] as string
    if (name.length === 4 && name.toLowerCase() === 'host') hosts++
  }
  if (hosts === 0 && httpVersion === '1.1') return 'the request has no Host header, which is required in HTTP/1.1'
  return hosts > 1 ? `the request has ${hosts} Host headers; only one is allowed` : undefined
}
