/**
 * The version check of a read whose value the client already has. The read asks the node as any other does, and the
 * node leaves out the value if its version is unchanged, so the result is never stale. Hot values, near caches with
 * `ttlMs: 0` and the handlers for Next.js all use it.
 *
 * Only the node process that has sent a value may confirm it, because two fleets, or the two sides of a network
 * partition, can give one version to different values.
 */
import { type Hit, type Miss, ReceivedHit, type Version, type Watching } from '../protocol/index.ts'
import type { InvalidationStream } from '../transport/invalidation-stream.ts'

/** The version of a value, and the stream of the node that has sent it. */
export interface ValueOrigin {
  readonly version: Version
  readonly stream: InvalidationStream | undefined
}

/** The state of such a read while it is in flight. */
export class VersionCheck<Kept extends ValueOrigin> implements Watching {
  readonly kept: Kept | undefined
  readonly isVersionOnly = true
  heardBy: InvalidationStream | undefined = undefined

  constructor(kept: Kept | undefined) {
    this.kept = kept
  }

  /** The version to send, or 0 if the receiving node may not confirm it. */
  get version(): Version {
    const { kept, heardBy } = this
    return heardBy !== undefined && kept?.stream?.sharesNodeWith(heardBy) ? kept.version : 0
  }
}

/** Returns whether the node has left out the value of a reply, because the read's version is still current. */
export function isUnchanged(outcome: Hit | Miss): boolean {
  return outcome instanceof ReceivedHit && outcome.isKnown
}

/** Returns the stream that has brought a reply. It is undefined if no node could confirm the value, as behind a proxy. */
export function streamOf(outcome: Hit | Miss): InvalidationStream | undefined {
  return outcome instanceof ReceivedHit ? (outcome.stream as InvalidationStream | undefined) : undefined
}

/** Returns a node's reply with a value that the client has kept. Like the reply, it is valid until the next is read. */
export function completed({ contentType, version, ttlMs, tags }: Hit, value: Uint8Array, decoded: unknown): Hit {
  return { type: 'hit', contentType, version, ttlMs, tags, value, decoded }
}

/** Returns a copy of a key for a long-lived table, because V8 keeps the whole string from which it may have been cut. */
export function lastingKeyOf(key: string): string {
  return Buffer.from(key).toString()
}
