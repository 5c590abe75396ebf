/**
 * Makes a script that one node has received known to the whole fleet.
 *
 *      a new script ─► is sent to every member
 *      a new member ─► is sent every script, so scripts outlive a rolling restart
 *      an unknown SHA-1 ─► is requested from every member, which covers the time until a script has arrived
 *
 * A fleet without scripts opens no connections for this.
 */
import type { View } from '@ringhold/sdk/internal/membership'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { FastifyBaseLogger } from 'fastify'
import type { BufferPool } from '../memory/buffer-pool.ts'
import type { Script } from '../operations/lua/script.ts'
import type { Keyring } from '../peers/keyring.ts'
import { PeerServer } from '../peers/peer-server.ts'
import { headersTo, misaddressed } from '../peers/replication-protocol.ts'
import { defaultReplicationSettings } from '../replication/settings.ts'
import { ScriptCache } from './script-cache.ts'
import { absorb, type Delivery, ScriptPeer } from './script-peer.ts'
import { encodedBytesOf, messageScriptBytesMax, type SharingMessage, sharingProtocol } from './sharing-protocol.ts'

/** How long a command waits for other nodes to reply when it sends, requests or flushes scripts. */
const { requestTimeoutMs } = defaultReplicationSettings
export const sharingTickMs = 1_000

export interface ScriptSharingOptions {
  readonly self: string
  readonly fleet: string
  readonly pool: BufferPool
  readonly keyring: Keyring
  readonly logger: Pick<FastifyBaseLogger, 'debug'>
}

export class ScriptSharing {
  readonly cache = new ScriptCache()
  readonly server: PeerServer<SharingMessage, SharingMessage>
  readonly #options: ScriptSharingOptions
  /** The other live members, by the instance id of their process. */
  readonly #peers = new Map<string, ScriptPeer>()
  readonly #onProblem = (err: Error): void => this.#options.logger.debug({ err }, 'could not share scripts with a peer')

  constructor(options: ScriptSharingOptions) {
    const { self, fleet, pool, keyring } = options
    const { cache } = this
    this.#options = options
    this.server = new PeerServer({
      protocol: sharingProtocol,
      pool,
      keyring,
      refusal: ({ headers }) => misaddressed(headers, { fleet, name: self }),
      receive: (requestId, message) => {
        absorb(cache, message)
        let bytes = 0
        const scripts = [...new Set(message.wanted)]
          .flatMap((sha) => cache.peek(sha) ?? [])
          .filter((script) => {
            bytes += encodedBytesOf(script)
            return bytes <= messageScriptBytesMax
          })
        const { clock, flushedAt } = cache
        this.server.answer(requestId, { clock, flushedAt, wanted: [], scripts })
      },
      onProblem: this.#onProblem,
    })
  }

  /**
   * Adds a script that an access token calls to its share of the cache, unless it is there already, and sends it to the
   * other nodes in the background. The script then stays cached even if another access token's share drops it.
   */
  remember(script: Script, owner: string): void {
    const known = this.cache.peek(script.sha)
    if (known?.owners.has(owner)) return
    const stamp = known?.stamp ?? this.cache.nextStamp(Date.now())
    this.cache.add({ script, stamp, owners: new Map([[owner, false]]) })
    for (const peer of this.#peers.values()) peer.offer(script.sha)
  }

  /** Caches the script of a `SCRIPT LOAD`, and resolves when a second node has it. */
  async load(script: Script, owner: string): Promise<void> {
    const loaded = { script, stamp: this.cache.nextStamp(Date.now()), owners: new Map([[owner, true]]) }
    this.cache.add(loaded)
    await this.#broadcast(
      (peer) => peer.exchange([loaded], []),
      (delivery) => delivery === 'reply',
    )
  }

  /**
   * Copies scripts into the cache from any node that has them.
   * Skips unresponsive peers, because each unknown script in a pipeline would otherwise wait for its own timeout.
   */
  async fetch(shas: readonly string[]): Promise<void> {
    const areFound = (): boolean => shas.every((sha) => this.cache.peek(sha) !== undefined)
    if (areFound()) return
    await this.#broadcast(async (peer) => (peer.isUnresponsive ? 'failed' : peer.exchange([], shas)), areFound)
  }

  /** Removes all scripts from all nodes. Rejects if a member has not confirmed that. */
  async flush(): Promise<void> {
    // First sync with the peers' logical clocks, so that the flush also removes scripts that this node has not seen.
    const unread = await this.#broadcast((peer) => peer.exchange([], []))
    const stamp = this.cache.nextStamp(Date.now())
    this.cache.merge({ clock: stamp, flushedAt: stamp })
    const [silent] = [...unread, ...(await this.#broadcast((peer) => peer.exchange([], [])))]
    if (silent === undefined) return
    const detail = `${silent.name} did not confirm that it has removed its scripts`
    throw new RingholdError('RINGHOLD_OWNER_TIMEOUT', { detail, node: silent.name })
  }

  /** Resolves when the other nodes have received this node's scripts. */
  async handOver(): Promise<void> {
    await this.#broadcast((peer) => peer.catchUp())
  }

  viewChanged(view: View): void {
    const { self, fleet, pool, keyring } = this.#options
    const gone = new Map(this.#peers)
    for (const { name, instance, status, urls } of view.values()) {
      if (name === self || status === 'dead' || status === 'left' || gone.delete(instance)) continue
      const link = { url: urls.peer, headers: headersTo({ fleet, name }), connectTimeoutMs: requestTimeoutMs }
      const peer = new ScriptPeer(name, this.cache, { ...link, pool, keyring, onProblem: this.#onProblem })
      this.#peers.set(instance, peer)
      void peer.catchUp()
    }
    for (const [instance, peer] of gone) {
      this.#peers.delete(instance)
      peer.close()
    }
  }

  /** Retries failed deliveries to all peers. Must be called every `sharingTickMs`. */
  tick(): void {
    for (const peer of this.#peers.values()) peer.tick()
  }

  close(): void {
    this.viewChanged(new Map())
    this.server.destroy()
  }

  /**
   * Calls `send` for every peer, and waits until all have answered, `isEnough` accepts a result, or the timeout passes.
   * Returns the peers that may be running but have not replied.
   */
  #broadcast(
    send: (peer: ScriptPeer) => Promise<Delivery>,
    isEnough?: (delivery: Delivery) => boolean,
  ): Promise<ScriptPeer[]> {
    const silent = new Set(this.#peers.values())
    return new Promise((resolve) => {
      const finish = (): void => {
        clearTimeout(timer)
        resolve([...silent])
      }
      const timer = setTimeout(() => {
        for (const peer of silent) peer.isUnresponsive = true
        finish()
      }, requestTimeoutMs)
      const sent = [...silent].map(async (peer) => {
        const delivery = await send(peer)
        if (delivery !== 'failed') silent.delete(peer)
        if (isEnough?.(delivery)) finish()
      })
      void Promise.all(sent).then(finish)
    })
  }
}
