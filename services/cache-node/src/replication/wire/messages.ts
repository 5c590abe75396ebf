/**
 * The replication messages that nodes exchange, as plain values; layout.ts describes their encoding. Each request has
 * exactly one reply. TTLs are sent as remaining milliseconds, so that clock skew never affects expiry.
 */
import type { ByteCommand, Outcome, RingholdError, Version } from '@ringhold/sdk/protocol'
import type { Digest, StoreInvalidation } from '../../store/store.ts'
import type { DedupEntry, IdempotencyKey } from '../dedup/dedup-table.ts'
import type { TokenSet } from '../token-set.ts'

/** A key and the name of its cache. The ring token is computed from the key. */
export interface KeyReference {
  readonly cache: string
  readonly key: Uint8Array
}

/** A key's entry or tombstone, in the form in which it is sent to another node. */
export type ReplicatedRecord = KeyReference & {
  readonly version: Version
  /** The idempotency key of the write that produced this record. It is set only for recent writes that have one. */
  readonly identity?: IdempotencyKey | undefined
} & (
    | {
        readonly type: 'entry'
        readonly value: Uint8Array
        readonly contentType: string
        readonly tags?: Uint8Array | undefined
        /** The remaining TTL in milliseconds, or undefined if the entry does not expire. */
        readonly ttlMs: number | undefined
      }
    /** A deleted key. `ttlMs` is the rest of the tombstone's grace period. */
    | { readonly type: 'tombstone'; readonly ttlMs: number }
  )

/** A key and the version of its entry or tombstone. */
export type KeyVersion = KeyReference & {
  readonly version: Version
  /**
   * Whether the key is deleted. It is set only in replies to 'list', and only for peers that support version floors.
   */
  readonly isTombstone?: boolean
}

/** A version floor, which says that a node has dropped deletion records of a token. See floor-exchange.ts. */
export interface TokenFloor {
  readonly token: number
  /** An entry below this version that the node does not hold has been deleted. 0 if its copy was never complete. */
  readonly version: Version
  /** Deletion records below this version may be missing. It is at least `version`. */
  readonly dropped: Version
  /** The remaining lifetime of the floor in milliseconds. */
  readonly ttlMs: number
}

/** The digest of one node's entries in a token. If it has a floor, it leaves out tombstones. */
export type TokenDigest = Digest & { readonly token: number; readonly floor?: TokenFloor }

/** The sum, modulo 2³², of one node's digests over a bucket of consecutive tokens. */
export interface BucketSum {
  readonly block: number
  readonly low: number
  readonly high: number
}

/**
 * An invalidation as it is sent between nodes. It deletes a cache's entries up to a version, either all of them or
 * those with a tag.
 */
export interface ReplicatedInvalidation extends Pick<StoreInvalidation, 'cache' | 'tag' | 'version'> {
  /** How long the receiver must remember the invalidation, in milliseconds. */
  readonly ttlMs: number
  /**
   * Whether this is the first phase of an invalidation. The receiver deletes all matching entries that it holds now,
   * and the final version follows shortly.
   */
  readonly isComing?: boolean
  /** Whether every member confirmed the invalidation's first phase, so that none will have to fetch it later. */
  readonly isDelivered?: boolean
}

/** A position in a scan, which orders keys by token and then by their bytes. */
export interface ScanPosition {
  readonly token: number
  /** The last key already returned from this token, or undefined to start at the token's first key. */
  readonly after: Uint8Array | undefined
}

/**
 * The header of every peer request and reply: the sender, and its hybrid logical clock, which the receiver merges into
 * its own.
 */
export interface PeerEnvelope {
  readonly from: string
  readonly incarnation: number
  readonly clock: Version
}

export type PeerRequest =
  /**
   * Forwards a command to its token's coordinator. With `failover`, the sender could not reach the coordinator and asks
   * a replica to forward the command or to take over the token.
   */
  | { readonly type: 'command'; readonly command: ByteCommand; readonly failover?: boolean }
  /** Replicates records. The receiver stores each one that is newer than its own version. */
  | { readonly type: 'apply'; readonly copies: readonly ReplicatedRecord[] }
  /**
   * Announces that the sender is about to coordinate these tokens, under the ring with this checksum. The receiver
   * finishes its writes to them and releases them.
   */
  | {
      readonly type: 'claim'
      readonly ring: string
      readonly tokens: TokenSet
      /** Whether the sender fetches missed tag invalidations itself, so that the reply need not contain them. */
      readonly fetchesMissedCuts?: boolean
    }
  /**
   * Announces that the sender coordinates these tokens. If the receiver is their regular coordinator, the sender has
   * failed them over and the receiver should claim them again. Otherwise the receiver may fail them over if the sender
   * disappears.
   */
  | { readonly type: 'reclaim'; readonly tokens: TokenSet }
  /**
   * Sends the digests of some tokens for anti-entropy repair. The receiver reports the tokens in which it differs, and
   * pulls them.
   */
  | { readonly type: 'compare'; readonly digests: readonly TokenDigest[] }
  /**
   * Sends bucket sums of the tokens that the sender coordinates and the receiver owns, under the ring with this
   * checksum. The receiver reports the buckets that differ. Token `t` is in bucket ⌊t / width⌋, and `width` is a power
   * of two.
   */
  | {
      readonly type: 'compare-buckets'
      readonly ring: string
      readonly width: number
      readonly sums: readonly BucketSum[]
    }
  /**
   * Requests a page of the receiver's data in these tokens: keys and versions for 'list', or whole records for 'pull'.
   */
  | {
      readonly type: 'list' | 'pull'
      readonly tokens: TokenSet
      readonly cursor: number | undefined
      readonly bytesMax: number
    }
  /** Requests the receiver's records of these keys. */
  | { readonly type: 'fetch'; readonly references: readonly KeyReference[] }
  /**
   * Reports that the coordinator evicted these keys at these versions, so that a replica evicts them too. The
   * coordinator adopts any tombstones that the replica holds for them. For a receiver that is not an owner, it means
   * that its copies up to these versions are obsolete.
   */
  | { readonly type: 'evict'; readonly keyVersions: readonly KeyVersion[] }
  /**
   * Asks the receiver to apply invalidations. It replies with 'noted', whose envelope carries its clock.
   */
  | {
      readonly type: 'cut'
      readonly cuts: readonly ReplicatedInvalidation[]
      /**
       * The checksum of the sender's ring. A receiver with a different ring still applies the invalidations, but
       * replies with 'other-ring'.
       */
      readonly ring?: string
    }
  /**
   * Requests a page of the receiver's tag invalidation log, starting at position `from`. Without `isWholeLog`, only
   * invalidations that some member missed are returned.
   */
  | { readonly type: 'missed-cuts'; readonly from: number; readonly isWholeLog: boolean }
  /**
   * Requests a cache's next keys after a scan position, from the tokens that the receiver coordinates under the ring
   * with this checksum.
   */
  | {
      readonly type: 'scan'
      readonly ring: string
      readonly cache: string
      readonly prefix: Uint8Array
      readonly from: ScanPosition
      readonly keysMax: number
    }

/**
 * The cursor at which the next page begins. The last page has no cursor, and carries the version floors of the
 * requested tokens.
 */
export interface PageEnd {
  readonly cursor: number | undefined
  readonly floors?: readonly TokenFloor[]
}

export type PeerReply =
  | { readonly type: 'outcome'; readonly outcome: Outcome }
  /**
   * The reply to 'apply', with one result per record, in order. 'held' means that the receiver now has that version or
   * a newer one.
   */
  | { readonly type: 'applied'; readonly results: readonly ('held' | 'too-large' | 'full')[] }
  /**
   * The reply to a claim when both nodes have the same ring. `held` lists the tokens that the replying node coordinated
   * and has now released, `digests` covers the claimed tokens in which it has data, and `cuts` lists the cache clears
   * that it remembers.
   */
  | {
      readonly type: 'released'
      readonly held: TokenSet
      readonly digests: readonly TokenDigest[]
      /** Deduplication entries for recent writes to these tokens, which clients may still retry. */
      readonly outcomes?: readonly DedupEntry[]
      readonly cuts?: readonly ReplicatedInvalidation[]
      /** The position up to which the claimant must read the log of missed tag invalidations. */
      readonly missedCutsEnd?: number
    }
  /** The reply to 'missed-cuts', with the position at which the next page begins. */
  | { readonly type: 'cuts'; readonly cuts: readonly ReplicatedInvalidation[]; readonly position: number }
  /**
   * The reply to a request made under a different ring. The nodes exchange membership views, and the sender then
   * retries.
   */
  | { readonly type: 'other-ring'; readonly ring: string }
  /**
   * The reply to 'compare', with the replying node's digests of the tokens that differ. `known` lists tokens in which
   * it has already examined all of the requester's entries and cannot close the difference; it may still hold entries
   * that the requester lacks.
   */
  | { readonly type: 'compared'; readonly differing: readonly TokenDigest[]; readonly known: readonly TokenDigest[] }
  /**
   * The reply to 'compare-buckets', with the numbers of the buckets that differ. If the rings differ, the reply is
   * 'other-ring' instead.
   */
  | { readonly type: 'compared-buckets'; readonly differing: readonly number[] }
  | ({ readonly type: 'keyVersions'; readonly keyVersions: readonly KeyVersion[] } & PageEnd)
  /**
   * The reply to 'pull' and 'fetch'. A reply to 'fetch' has no cursor, and omits missing keys unless a version floor
   * covers them.
   */
  | ({ readonly type: 'copies'; readonly copies: readonly ReplicatedRecord[] } & PageEnd)
  /**
   * The reply to 'scan', with keys in scan order. It is complete for all tokens below `to`, and token `to` may have
   * more keys. If the rings differ, the reply is 'other-ring' instead.
   */
  | { readonly type: 'scanned'; readonly keys: readonly Uint8Array[]; readonly to: number }
  /** An acknowledgement without data. */
  | { readonly type: 'noted' }
  | { readonly type: 'refused'; readonly error: RingholdError }

/**
 * The result of a request to a peer. 'refused' means that the connection was refused. 'failed' means a timeout or a
 * broken connection, so the request may or may not have been executed.
 */
export type RpcResult =
  | { readonly type: 'reply'; readonly reply: PeerReply }
  | { readonly type: 'refused' }
  | { readonly type: 'failed' }
