/**
 * Protects a new node in a fleet with one copy from serving outdated entries. No write waits for the stream of a fill, so
 * the stream's end is lost if the holder crashes, and no replica can correct that. What the node then keeps of a ring
 * token depends on how far its handover had come:
 *
 *      the holder only streamed its writes                          nothing
 *      it knew the new ring, and its writes waited for this node    those writes
 *      this node has held the token                                 everything
 *
 * So the node never drops a write whose reply depended on it.
 */
import type { Version } from '@ringhold/sdk/internal/protocol'
import type { ReplicationContext } from '../context.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { PeerStates } from '../peer-states.ts'
import { TokenSet } from '../token-set.ts'

const page = { changesMax: 4_096, bytesMax: 1_048_576, omitsTombstones: () => true }

export interface UnverifiedCopiesOptions {
  readonly context: ReplicationContext
  readonly peers: PeerStates
  readonly ownership: Ownership
}

export class UnverifiedCopies {
  readonly #options: UnverifiedCopiesOptions
  /** The filled ring tokens that this node has never held, by the name of their holder. */
  readonly #byHolder = new Map<string, TokenSet>()
  /** For each ring token, the lowest version of a write that has waited for this node. */
  readonly #awaitedFrom = new Map<number, Version>()

  constructor(options: UnverifiedCopiesOptions) {
    this.#options = options
  }

  add(holder: string, tokens: TokenSet): void {
    this.#byHolder.set(holder, tokens)
  }

  /** Records a replicated write whose coordinator waits for this node's confirmation. */
  confirmed(token: number, version: Version): void {
    if (this.#byHolder.size > 0)
      this.#awaitedFrom.set(token, Math.min(version, this.#awaitedFrom.get(token) ?? version))
  }

  /** Forgets the ring tokens that this node now holds. Call it before any command runs on them. */
  ownershipChanged(): void {
    for (const [holder, tokens] of this.#byHolder) this.add(holder, tokens.without(this.#options.ownership.holding))
  }

  viewChanged(): void {
    for (const [holder, tokens] of this.#byHolder) {
      if (!this.#options.peers.hasCrashed(holder)) continue
      this.#byHolder.delete(holder)
      this.#drop(tokens)
    }
  }

  tick(): void {
    const { context, ownership } = this.#options
    if (this.#byHolder.size + this.#awaitedFrom.size === 0 || context.isJoining || ownership.isClaiming) return
    this.#byHolder.clear()
    this.#awaitedFrom.clear()
  }

  #drop(tokens: TokenSet): void {
    const { store, now } = this.#options.context
    const written = tokens.within(TokenSet.of([...this.#awaitedFrom.keys()]))
    store.drop(tokens.without(written))
    let cursor: number | undefined
    do {
      const listed = store.list({ ...page, tokens: (token) => written.has(token), cursor }, now)
      for (const { location, version } of listed.keyVersions)
        if (version < (this.#awaitedFrom.get(location.token) as Version)) store.discard(location, version, now)
      cursor = listed.cursor
    } while (cursor !== undefined)
  }
}
