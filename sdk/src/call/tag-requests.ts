/** The HTTP requests that invalidate tags. */

import type { CallSettings } from '../call-options.ts'
import { encodeTag } from '../protocol/index.ts'
import { type PlainCaller, sendToAnyNode } from './plain-calls.ts'

/** The maximum length of the tag list in one request path. Nodes accept request heads of up to 16 KiB. */
const pathCharsMax = 8_000
/** The shortest timeout of a retry in the background. With a very short one, it could block its cache forever. */
const lateTimeoutMs = 2_000

/** Retries an invalidation that has failed open, and rejects if it fails again. */
export async function invalidateLate(
  client: PlainCaller,
  cache: string,
  tags: readonly string[],
  given: CallSettings,
): Promise<void> {
  const settings = { ...given, timeoutMs: Math.max(lateTimeoutMs, given.timeoutMs) }
  for (const path of tagPathsOf(cache, tags))
    await sendToAnyNode(client, { method: 'POST', cache, path, headers: {}, settings })
}

/** Returns the paths that invalidate the tags. A long list of tags is split across several requests. */
export function tagPathsOf(cache: string, tags: readonly string[]): string[] {
  const lists: string[] = []
  for (const tag of tags) {
    encodeTag(tag)
    const encoded = encodeURIComponent(tag)
    const last = lists.at(-1)
    if (last === undefined || last.length + encoded.length > pathCharsMax) lists.push(encoded)
    else lists[lists.length - 1] = `${last},${encoded}`
  }
  return lists.map((list) => `/v1/caches/${cache}/tags/${list}/invalidate`)
}
