/** Parses the `traceparent` header of W3C Trace Context, for the client and the nodes. */

/** The version, trace ID, parent ID and flags. A dash after them starts the fields of a future version. */
const knownFields = /^([\da-f]{2})-([\da-f]{32})-([\da-f]{16})-([\da-f]{2})(-|$)/
const allZeros = /^0+$/
const sampledFlag = 1

/**
 * Returns a `traceparent` in the format of version 00, or undefined if it is invalid and must be ignored. Version ff
 * and IDs of all zeros are invalid. Of a future version, only the two IDs and the sampled flag are kept, as the section
 * "Versioning of traceparent" of the specification requires.
 */
export function parseTraceparent(header: unknown): string | undefined {
  const fields = typeof header === 'string' ? knownFields.exec(header) : null
  if (fields === null) return undefined
  const [whole, version, traceId = '', parentId = '', flags = '', more] = fields
  if (version === 'ff' || allZeros.test(traceId) || allZeros.test(parentId)) return undefined
  if (version === '00') return more === '' ? whole : undefined
  return `00-${traceId}-${parentId}-0${Number.parseInt(flags, 16) & sampledFlag}`
}
