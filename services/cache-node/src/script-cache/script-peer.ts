/** Replicates this node's script cache to one peer. Scripts that fail to arrive are resent every second. */
import { type LinkResult, PeerLink, type PeerLinkOptions } from '../peers/peer-link.ts'
import { type CachedScript, cachedScriptBytesMax, type ScriptCache } from './script-cache.ts'
import { encodedBytesOf, type SharingMessage, sharingProtocol } from './sharing-protocol.ts'

/** Scripts are sent to a peer in pages of about this size. The last script of a page may exceed it. */
const pageBytes = 65_536

export type Delivery = LinkResult<SharingMessage>['type']
type LinkSettings = Omit<PeerLinkOptions<SharingMessage, SharingMessage>, 'protocol' | 'onCompleted'>

/** Merges a peer's message into the local cache: first any newer `SCRIPT FLUSH`, and then its scripts. */
export function absorb(cache: ScriptCache, message: SharingMessage): void {
  cache.merge(message)
  for (const script of message.scripts) cache.add(script)
}

export class ScriptPeer {
  readonly name: string
  /** Whether a request to the peer has timed out, and the peer has not answered since. `tick` probes such a peer. */
  isUnresponsive = false
  readonly #cache: ScriptCache
  readonly #link: PeerLink<SharingMessage, SharingMessage>
  readonly #requests = new Map<number, (result: LinkResult<SharingMessage>) => void>()
  /** The SHA-1 digests of the scripts that the peer may lack. `#flushedAt` is the last flush that it has confirmed. */
  readonly #unsent: Set<string>
  #flushedAt = 0
  #lastId = 0
  #catchingUp: Promise<Delivery> | undefined

  constructor(name: string, cache: ScriptCache, settings: LinkSettings) {
    this.name = name
    this.#cache = cache
    this.#unsent = new Set(cache.shas)
    this.#link = new PeerLink({
      ...settings,
      protocol: sharingProtocol,
      queueBytesMax: cachedScriptBytesMax,
      onCompleted: (id, result) => this.#requests.get(id)?.(result),
    })
  }

  /** Sends `scripts` to the peer, requests those with the `wanted` digests, and merges the reply into the cache. */
  async exchange(scripts: readonly CachedScript[], wanted: readonly string[]): Promise<Delivery> {
    const { clock, flushedAt } = this.#cache
    const id = ++this.#lastId
    this.#link.send(id, { clock, flushedAt, scripts, wanted })
    const result = await new Promise<LinkResult<SharingMessage>>((resolve) => this.#requests.set(id, resolve))
    this.#requests.delete(id)
    if (result.type !== 'failed') this.isUnresponsive = false
    if (result.type === 'reply') {
      this.#flushedAt = Math.max(this.#flushedAt, result.message.flushedAt)
      absorb(this.#cache, result.message)
    } else for (const { script } of scripts) this.#unsent.add(script.sha)
    return result.type
  }

  /** Sends a script in the background. */
  offer(sha: string): void {
    this.#unsent.add(sha)
    void this.catchUp()
  }

  /** Sends everything that the peer may lack, one page at a time. Stops at the first failure. */
  catchUp(): Promise<Delivery> {
    this.#catchingUp ??= this.#sendPages().finally(() => {
      this.#catchingUp = undefined
    })
    return this.#catchingUp
  }

  /** Resends the scripts and flushes that the peer has not confirmed. Must be called once per second. */
  tick(): void {
    this.#link.tick()
    for (const sha of this.#unsent) if (this.#cache.peek(sha) === undefined) this.#unsent.delete(sha)
    if (this.#isBehind()) void this.catchUp()
  }

  close(): void {
    this.#link.destroy()
  }

  #isBehind(): boolean {
    return this.isUnresponsive || this.#unsent.size > 0 || this.#flushedAt < this.#cache.flushedAt
  }

  async #sendPages(): Promise<Delivery> {
    let delivery: Delivery = 'reply'
    while (delivery === 'reply' && this.#isBehind()) delivery = await this.exchange(this.#takePage(), [])
    return delivery
  }

  #takePage(): CachedScript[] {
    const page: CachedScript[] = []
    let bytes = 0
    for (const sha of this.#unsent) {
      const cached = this.#cache.peek(sha)
      this.#unsent.delete(sha)
      if (cached === undefined) continue
      page.push(cached)
      bytes += encodedBytesOf(cached)
      if (bytes >= pageBytes) break
    }
    return page
  }
}
