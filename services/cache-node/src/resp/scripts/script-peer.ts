/** Keeps one other node's script cache up to date. What fails to arrive is sent again at the next tick. */
import { type LinkResult, PeerLink, type PeerLinkOptions } from '../../peers/peer-link.ts'
import { type CachedScript, cachedScriptBytesMax, type ScriptCache } from './script-cache.ts'
import { type ScriptMessage, sharingProtocol } from './sharing-protocol.ts'

/** A message that catches a peer up ends with the script that reaches this size. */
const pageBytes = 65_536

export type Delivery = LinkResult<ScriptMessage>['type']
type LinkSettings = Omit<PeerLinkOptions<ScriptMessage, ScriptMessage>, 'protocol' | 'onCompleted'>

/** Applies the flush and the scripts of a peer's message. */
export function absorb(cache: ScriptCache, message: ScriptMessage): void {
  cache.merge(message)
  for (const script of message.scripts) cache.add(script)
}

export class ScriptPeer {
  readonly name: string
  readonly #cache: ScriptCache
  readonly #link: PeerLink<ScriptMessage, ScriptMessage>
  readonly #requests = new Map<number, (result: LinkResult<ScriptMessage>) => void>()
  /** The scripts that the peer may lack, and the last flush that it is known to have. */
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

  /** Sends one message, and applies the reply. */
  async exchange(scripts: readonly CachedScript[], wanted: readonly string[]): Promise<Delivery> {
    const { clock, flushedAt } = this.#cache
    const id = ++this.#lastId
    this.#link.send(id, { clock, flushedAt, scripts, wanted })
    const result = await new Promise<LinkResult<ScriptMessage>>((resolve) => this.#requests.set(id, resolve))
    this.#requests.delete(id)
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

  /** Must be called once per second. */
  tick(): void {
    this.#link.tick()
    for (const sha of this.#unsent) if (this.#cache.peek(sha) === undefined) this.#unsent.delete(sha)
    if (this.#isBehind()) void this.catchUp()
  }

  close(): void {
    this.#link.destroy()
  }

  #isBehind(): boolean {
    return this.#unsent.size > 0 || this.#flushedAt < this.#cache.flushedAt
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
      bytes += cached.script.source.length
      if (bytes >= pageBytes) break
    }
    return page
  }
}
