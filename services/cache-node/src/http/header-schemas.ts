/** Describes the request and response headers for the OpenAPI document. The route handlers parse headers themselves. */
import { headerNames, tagBytesMax, tagsMax } from '@ringhold/sdk/internal/protocol'
import * as Type from 'typebox'

const text = (description: string) => Type.String({ description })
const integer = (minimum: number, description: string) => Type.Integer({ minimum, description })

/** Returns the schema of If-Match or If-None-Match: `*`, or a list of quoted entity tags. */
export function etags(description: string): Type.TString {
  return Type.String({ pattern: '^(\\*|(W/)?"[!#-~]*"( *, *(W/)?"[!#-~]*")*)$', description })
}

/** The request headers that every route accepts. */
export const sharedFields = {
  [headerNames.fleetId]: text(
    'One of the fleetIds of the topology. A node of another fleet replies 421, and a node that is still joining 503.',
  ),
  traceparent: text('The W3C trace context, which the node adds to its log lines. An invalid value is ignored.'),
}

/** The schema of the header with which a client turns off forwarding. All routes for one key accept it. */
export const routeField = {
  [headerNames.route]: Type.Enum(['direct'], {
    description: 'With "direct", a node that does not own the key replies 421 instead of forwarding.',
  }),
}

/** The schema of the `min-copies` header, which all routes that replicate a change accept. */
export const minCopiesField = {
  [headerNames.minCopies]: Type.Integer({
    minimum: 1,
    maximum: 99,
    description: 'The status is 503 if fewer nodes hold the write, which takes effect nevertheless. Requires ack=all.',
  }),
}

/** The request headers of all routes that change one key. */
export const writeFields = {
  'if-match': etags('With ETags, write only if the entry has one of these versions. With *, only if the key exists.'),
  'if-none-match': etags('With *, write only if the key is absent. With ETags, only if it has none of these versions.'),
  [headerNames.lease]: integer(0, 'Write only if this lease, which a read returned, is still valid.'),
  ...minCopiesField,
  ...routeField,
}

/** The request header that sets the tags of an entry. */
export const tagsField = {
  [headerNames.tags]: text(
    `Up to ${tagsMax} tags of up to ${tagBytesMax} bytes each, separated by commas. Percent-encode each tag, which a generated client does not do for a header.`,
  ),
}

/** The schemas of all response headers of the API. Each route's documentation refers to them by name. */
export const responseHeaders = {
  'cache-control': text('"no-store", so that proxies do not cache the reply.'),
  'cache-status': text('The node that served the request, whether it was forwarded, and why it missed (RFC 9211).'),
  'content-security-policy': text('Forbids scripts and external resources.'),
  etag: text('The current version, for If-Match and If-None-Match.'),
  location: text('The URL of the console.'),
  'retry-after': integer(0, 'The seconds to wait before a retry.'),
  upgrade: text('The name and version of the binary protocol.'),
  'www-authenticate': text(
    'A Bearer challenge (RFC 6750), with the error invalid_token or insufficient_scope if one applies.',
  ),
  'x-accel-buffering': text('"no", so that proxies do not buffer the events.'),
  [headerNames.copies]: integer(0, 'The number of nodes that hold the write.'),
  [headerNames.fleetId]: text('The fleet ID of the request, if it had one.'),
  [headerNames.lease]: integer(
    1,
    'The lease that the client now holds. Load the value, and write it with this header.',
  ),
  [headerNames.ring]: text('The checksum of the ring on the node.'),
  [headerNames.tags]: text('The tags of the entry, if requested, separated by commas and percent-encoded.'),
  [headerNames.ttl]: integer(0, 'The remaining TTL in milliseconds. Absent if the entry does not expire.'),
  [headerNames.warning]: text('Names the parts of the request that were ignored or probably misread.'),
}

export type ResponseHeader = keyof typeof responseHeaders
