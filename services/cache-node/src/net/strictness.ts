/** Rejects requests that HTTP forbids but that Node's parser accepts. */
import type { IncomingMessage } from 'node:http'
import { RingholdError } from '@ringhold/sdk/protocol'
import { quoted } from './validation-errors.ts'

/** checkHead throws RINGHOLD_BAD_REQUEST for a request that another party on the way may read as another one than we do. */
export function checkHead(request: IncomingMessage): void {
  const detail = ambiguityOf(request)
  if (detail !== undefined) throw new RingholdError('RINGHOLD_BAD_REQUEST', { detail })
}

/** checkCoding throws RINGHOLD_BAD_CONTENT for a body in a content coding: values are stored and returned as they are. */
export function checkCoding({ headers }: IncomingMessage): void {
  const coding = headers['content-encoding']
  if (coding === undefined || coding.toLowerCase() === 'identity') return
  throw new RingholdError('RINGHOLD_BAD_CONTENT', {
    detail: `Content-Encoding ${quoted(coding)} is not supported; send the body without this header`,
  })
}

function ambiguityOf({ headers, rawHeaders, httpVersion, httpVersionMajor }: IncomingMessage): string | undefined {
  if (httpVersionMajor < 1) return 'the request line has no HTTP version; use HTTP/1.1'
  const { expect, 'transfer-encoding': coding } = headers
  // Node undoes the chunks of `gzip, chunked` and leaves the gzip for the value; what does not end in chunks it refuses.
  if (coding !== undefined && /,\s*chunked$/i.test(coding))
    return `Transfer-Encoding ${quoted(coding)} is not supported; only "chunked" is`
  if (expect !== undefined && expect.toLowerCase() !== '100-continue')
    return `Expect ${quoted(expect)} is not supported; only "100-continue" is`
  let hosts = 0
  // Node keeps the first of several Host fields and drops the others without a word.
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = rawHeaders[at] as string
    if (name.length === 4 && name.toLowerCase() === 'host') hosts++
  }
  if (hosts === 0 && httpVersion === '1.1') return 'the request has no Host header, which HTTP/1.1 requires'
  return hosts > 1 ? `the request has ${hosts} Host headers; only one is allowed` : undefined
}
