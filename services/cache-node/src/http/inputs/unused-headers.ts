/** Finds the request headers that ask for something which their route does not do. Unrelated headers never count. */
import type { IncomingHttpHeaders } from 'node:http'
import { headerNames, parseTraceparent } from '@ringhold/sdk/internal/protocol'
import { quoted } from '../../net/validation-errors.ts'
import { sharedFields } from '../header-schemas.ts'

export interface UnusedHeader {
  readonly name: string
  /** The header or query parameter that the client meant. It differs from `name` for a misspelling. */
  readonly meant: string
  readonly reason: string
}

/** The headers that make a write conditional. */
export const conditionHeaders: readonly string[] = ['if-match', 'if-none-match', headerNames.lease]

/** The headers of the API, and the standard ones that ask for something which no route does. */
const exactNames = [
  ...Object.values(headerNames),
  ...['if-match', 'if-none-match', 'last-event-id', 'prefer', 'traceparent', 'upgrade'],
  ...['content-range', 'expires', 'if-modified-since', 'if-range', 'if-unmodified-since', 'range'],
]

const lookalike = (stem: string): RegExp => new RegExp(`^(?:x[-_])?(?:(?:ringhold|cache)[-_])?(?:${stem})$`)
const misspellings: readonly (readonly [pattern: RegExp, meant: string, advice: string])[] = [
  [
    lookalike('ttl(?:[-_]?(?:ms|millis|milliseconds|s|secs?|seconds))?'),
    headerNames.ttl,
    'use "ttl-ms" to set a TTL in milliseconds',
  ],
  [lookalike('tags?'), headerNames.tags, 'use "cache-tags" to set tags'],
  [lookalike('min[-_]?copies'), headerNames.minCopies, 'use "min-copies"'],
  [lookalike('if[-_]?match'), 'if-match', 'use "if-match"'],
  [lookalike('if[-_]?none[-_]?match'), 'if-none-match', 'use "if-none-match"'],
  [lookalike('if[-_]?(?:version|present)'), 'if-match', 'use "if-match"'],
  [lookalike('if[-_]?absent'), 'if-none-match', 'use "if-none-match: *"'],
  [lookalike('lease'), headerNames.lease, 'use "ringhold-lease"'],
  [lookalike('ack'), 'ack', '"ack" is a query parameter'],
  [lookalike('(?:key[-_]?)?prefix'), 'prefix', '"prefix" is a query parameter'],
]

/** Matches all names above, so that any other header costs one test and no allocation. */
const relevantName = new RegExp(
  [`^(?:${exactNames.join('|')})$`, ...misspellings.map(([{ source }]) => source)].join('|'),
)

/** Returns the headers that have no effect on a route which takes `fields`, or undefined if there are none. */
export function unusedHeadersOf(headers: IncomingHttpHeaders, fields: object | undefined): UnusedHeader[] | undefined {
  let found: UnusedHeader[] | undefined
  for (const name in headers) {
    if (!relevantName.test(name)) continue
    const isTaken = (fields !== undefined && name in fields) || name in sharedFields
    const unused = isTaken ? invalidHint(name, headers[name] as string) : undeclared(name)
    if (unused === undefined) continue
    found ??= []
    found.push(unused)
  }
  return found
}

function undeclared(name: string): UnusedHeader {
  const misspelling = exactNames.includes(name) ? undefined : misspellings.find(([pattern]) => pattern.test(name))
  return { name, meant: misspelling?.[1] ?? name, reason: misspelling?.[2] ?? 'this route does not take it' }
}

/** Checks the headers whose value never fails a request. */
function invalidHint(name: string, value: string): UnusedHeader | undefined {
  if (name === headerNames.route && value !== 'direct')
    return { name, meant: name, reason: `it must be "direct", but is ${quoted(value)}` }
  if (name === 'traceparent' && parseTraceparent(value) === undefined)
    return { name, meant: name, reason: 'it is not a W3C trace context' }
  return undefined
}
