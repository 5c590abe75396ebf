/**
 * The HTTP requests that invalidate tags. A single call is sent at once. The calls that begin while requests are in
 * flight are collected briefly, and then share requests. They never wait for a reply, so a stuck request delays none.
 */

import { type CallSettings, isOptional } from '../call-options.ts'
import { encodeTag, RingholdError } from '../protocol/index.ts'
import { untilAborted } from '../time/aborts.ts'
import { type AnyNodeRequest, type PlainCaller, sendToAnyNode } from './plain-calls.ts'

/** The maximum length of the tag list in one request path. Nodes accept request heads of up to 16 KiB. */
const pathCharsMax = 8_000
/** The shortest timeout of a retry in the background. With a very short one, it could block its cache forever. */
const lateTimeoutMs = 2_000

/** The longest tag list that calls share. It is shorter, because a proxy may have a lower limit than the nodes. */
export const sharedCharsMax = 1_800
/**
 * With this many requests in flight, calls are collected for a millisecond for each of those, instead of only until the
 * end of the event-loop iteration. That keeps a steady stream of calls within the connections, at any distance.
 */
const busyRequests = 8
/** The largest share of its timeout that a call spends being collected. */
const collectedShare = 1 / 40

/** One call of `invalidateTag`. `lists` has its encoded tags, with one item for each request that it would need alone. */
export interface TagCall extends Pick<AnyNodeRequest, 'cache' | 'headers' | 'settings' | 'job'> {
  readonly lists: readonly string[]
}

interface Collected {
  readonly call: TagCall
  readonly resolve: (sent: Promise<void>) => void
}

export class TagRequests {
  readonly #client: PlainCaller
  /** The calls that have not been sent, by their cache and settings. */
  readonly #collected = new Map<string, Collected[]>()
  #inFlight = 0

  constructor(client: PlainCaller) {
    this.#client = client
  }

  send(given: TagCall): Promise<void> {
    const { runtime, bursts } = this.#client
    const call = { ...given, job: bursts.count(0) }
    const { cache, lists, settings } = call
    if (this.#inFlight === 0 || lists.length > 1 || settings.signal?.aborted) return this.#sendAlone(call)
    const id = [cache, settings.timeoutMs, settings.hasDefaultTimeout, settings.failOpen, isOptional(settings)].join()
    const calls = this.#collected.get(id) ?? []
    if (calls.length === 0) {
      this.#collected.set(id, calls)
      const flush = () => {
        this.#collected.delete(id)
        for (const group of groupsOf(calls)) this.#sendTogether(group)
      }
      if (this.#inFlight < busyRequests) runtime.setImmediate(flush)
      else runtime.setTimeout(flush, Math.min(this.#inFlight, collectedShare * settings.timeoutMs))
    }
    return untilAborted(new Promise((resolve) => calls.push({ call, resolve })), settings.signal)
  }

  async #sendAlone({ lists, ...request }: TagCall): Promise<void> {
    this.#inFlight++
    try {
      for (const list of lists) {
        const path = `/v1/caches/${request.cache}/tags/${list}/invalidate`
        await sendToAnyNode(this.#client, { ...request, method: 'POST', path })
      }
    } finally {
      this.#inFlight--
    }
  }

  /** Sends one request with the first call's trace context. It ends early only if every call is aborted. */
  #sendTogether(group: readonly Collected[]): void {
    const { call: first } = group[0] as Collected
    const abandoned = new AbortController()
    const lists = [[...new Set(group.map(({ call }) => call.lists[0]))].join()]
    const sent = this.#sendAlone({ ...first, lists, settings: { ...first.settings, signal: abandoned.signal } })
    let callers = group.length
    for (const { call, resolve } of group) {
      const recover = (error: unknown) => {
        if (--callers === 0) abandoned.abort()
        if (group.length > 1 && mayBeCausedByOthers(error)) return this.#sendAlone(call)
        throw error
      }
      resolve(untilAborted(sent, call.settings.signal).catch(recover))
    }
  }

  /** Retries an invalidation that has failed open, and rejects if it fails again. */
  sendLate(cache: string, tags: readonly string[], given: CallSettings): Promise<void> {
    const settings = { ...given, timeoutMs: Math.max(lateTimeoutMs, given.timeoutMs) }
    return this.#sendAlone({ cache, lists: tagListsOf(tags), headers: {}, settings })
  }
}

/** Splits the calls that have not been aborted into groups that fit into one request each. */
function groupsOf(calls: readonly Collected[]): Collected[][] {
  const groups: Collected[][] = []
  let chars = Number.POSITIVE_INFINITY
  for (const each of calls) {
    if (each.call.settings.signal?.aborted) continue
    const own = (each.call.lists[0] as string).length + 1
    chars += own
    if (chars <= sharedCharsMax) groups.at(-1)?.push(each)
    else {
      groups.push([each])
      chars = own
    }
  }
  return groups
}

/** Returns whether a call might succeed alone, because a proxy may have refused the length of the path or another tag. */
function mayBeCausedByOthers(error: unknown): boolean {
  if (!(error instanceof RingholdError) || error.retryable) return false
  return error.code !== 'RINGHOLD_FORBIDDEN' && error.code !== 'RINGHOLD_UNAUTHORIZED'
}

/** Encodes tags for request paths. A long list is split across several requests. Throws for an invalid tag. */
export function tagListsOf(tags: readonly string[]): string[] {
  const lists: string[] = []
  for (const tag of tags) {
    encodeTag(tag)
    const encoded = encodeURIComponent(tag)
    const last = lists.at(-1)
    if (last === undefined || last.length + encoded.length > pathCharsMax) lists.push(encoded)
    else lists[lists.length - 1] = `${last},${encoded}`
  }
  return lists
}
