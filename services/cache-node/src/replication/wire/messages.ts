/**
 * What nodes ask each other about entries, as plain values. Each request has exactly one reply; the wire is another
 * file's business. Times to live travel as what remains, in milliseconds, so that clocks never matter to expiry.
 */
import type { ByteCommand, Outcome, RingholdError, Version } from '@ringhold/sdk/protocol'
import type { Digest, StoreInvalidation } from '../../store/store.ts'
import type { DedupEntry, IdempotencyKey } from '../dedup/dedup-table.ts'
import type { TokenSet } from '../token-set.ts'

/** KeyReference is a key of a cache. Its token follows from the key. */
export interface KeyReference {
  readonly cache: string
  readonly key: Uint8Array
}

/** Copy is what a node holds of a key, on its way to another. */
export type ReplicatedRecord = KeyReference & {
  readonly version: Version
  /** Of the write that made it, where that has one and was executed just now. */
  readonly identity?: IdempotencyKey | undefined
} & (
    | {
        readonly type: 'entry'
        readonly value: Uint8Array
        readonly contentType: string
        readonly tags?: Uint8Array | undefined
        /** undefined: it does not expire. */
        readonly ttlMs: number | undefined
      }
    /** `ttlMs`: what is left of its grace. */
    | { readonly type: 'tombstone'; readonly ttlMs: number }
  )

/** KeyVersion is a key and the version that it has, of an entry or a tombstone. */
export type KeyVersion = KeyReference & {
  readonly version: Version
  /** Set in lists only, and only for peers that know version floors. */
  readonly isTombstone?: boolean
}

/** TokenFloor says that a node has dropped deletion records of a token. See floor-exchange.ts. */
export interface TokenFloor {
  readonly token: number
  /** An entry below this version that the node does not hold has been deleted. 0 if its copy was never complete. */
  readonly version: Version
  /** Deletion records below this version may be missing. It is at least `version`. */
  readonly dropped: Version
  /** How long the floor lasts. */
  readonly ttlMs: number
}

/** TokenDigest is the digest of a token as one node holds it. With a floor, it leaves out the tombstones. */
export type TokenDigest = Digest & { readonly token: number; readonly floor?: TokenFloor }

/** BucketSum stands for what one node holds of a block of tokens: the sums of their digests, modulo 2³². */
export interface BucketSum {
  readonly block: number
  readonly low: number
  readonly high: number
}

/** Cut says that all entries of a cache up to a version are deleted, or those with a tag. */
export interface ReplicatedInvalidation extends Pick<StoreInvalidation, 'cache' | 'tag' | 'version'> {
  /** How long it is to be remembered. */
  readonly ttlMs: number
  /** Whether a higher one is to follow in a moment: whoever takes this one deletes all that it has now. */
  readonly isComing?: boolean
  /** Whether every member has confirmed its first phase, so that none will need it later. */
  readonly isDelivered?: boolean
}

/** KeyPlace is a place among all keys, in the order of their tokens and then of their bytes. */
export interface ScanPosition {
  readonly token: number
  /** The key of that token that lies before it; undefined: it is before all of them. */
  readonly after: Uint8Array | undefined
}

/** Envelope is what every request and reply carries besides: who speaks, and its hybrid clock, which the receiver merges. */
export interface PeerEnvelope {
  readonly from: string
  readonly incarnation: number
  readonly clock: Version
}

export type PeerRequest =
  /**
   * Execute this for me: you coordinate its token. `failover`: I cannot reach the coordinator; you own a copy, so pass it
   * on to the coordinator, or coordinate in its stead.
   */
  | { readonly type: 'command'; readonly command: ByteCommand; readonly failover?: boolean }
  /** Take over these copies where their version is higher than yours. */
  | { readonly type: 'apply'; readonly copies: readonly ReplicatedRecord[] }
  /** I am about to coordinate these tokens, by the ring with this checksum: finish and release what you hold of them. */
  | {
      readonly type: 'claim'
      readonly ring: string
      readonly tokens: TokenSet
      /** Whether the sender fetches missed tag invalidations itself, so that the answer need not contain them. */
      readonly fetchesMissedCuts?: boolean
    }
  /**
   * These I coordinate. If they are yours I do it in your stead, since I could not reach you: claim them anew. If they are
   * mine you may do it in my stead, should I go.
   */
  | { readonly type: 'reclaim'; readonly tokens: TokenSet }
  /** This is what I hold of these tokens. Which of them differ from what you hold? You will want to pull those. */
  | { readonly type: 'compare'; readonly digests: readonly TokenDigest[] }
  /**
   * This is what I hold of blocks of the tokens that I coordinate and you own, by the ring with this checksum. Which blocks
   * differ from what you hold? `width`: token t is in block ⌊t / width⌋, a power of two.
   */
  | {
      readonly type: 'compare-buckets'
      readonly ring: string
      readonly width: number
      readonly sums: readonly BucketSum[]
    }
  /** A page of the keys and versions, or of the copies themselves, that you hold of these tokens. */
  | {
      readonly type: 'list' | 'pull'
      readonly tokens: TokenSet
      readonly cursor: number | undefined
      readonly bytesMax: number
    }
  /** Your copies of these keys. */
  | { readonly type: 'fetch'; readonly references: readonly KeyReference[] }
  /**
   * I coordinate these, and evicted them at these versions: do the same. What of them you hold as deletes I take over. To
   * who is no owner: these versions were evicted or written here, and what you hold of them up to there is out of date.
   */
  | { readonly type: 'evict'; readonly keyVersions: readonly KeyVersion[] }
  /** Take over these cuts. The reply, 'noted', brings your clock as every reply does. `needs`: what else you must know to be asked, see capabilities.ts. */
  | {
      readonly type: 'cut'
      readonly cuts: readonly ReplicatedInvalidation[]
      readonly needs?: number
      /** The sender's ring. Under another one, the invalidations are applied, but the reply is 'other-ring'. */
      readonly ring?: string
    }
  /** Requests a page of the tag invalidations that some member has missed, or of all, from a position of the receiver's log on. */
  | { readonly type: 'missed-cuts'; readonly from: number; readonly isWholeLog: boolean }
  /** The next keys of a cache after this place, of the tokens that you coordinate by the ring with this checksum. */
  | {
      readonly type: 'scan'
      readonly ring: string
      readonly cache: string
      readonly prefix: Uint8Array
      readonly from: ScanPosition
      readonly keysMax: number
    }

/** PageEnd says where the next page begins. The last page has no cursor, and has the floors of the requested tokens. */
export interface PageEnd {
  readonly cursor: number | undefined
  readonly floors?: readonly TokenFloor[]
}

export type PeerReply =
  | { readonly type: 'outcome'; readonly outcome: Outcome }
  /** One for each copy, in order: 'held' when the receiver now has that version or a higher one. */
  | { readonly type: 'applied'; readonly results: readonly ('held' | 'too-large' | 'full')[] }
  /**
   * The answer to a claim under the same ring. `held`: the tokens that the answering node coordinated until now and has
   * released. `digests`: what it holds of the claimed tokens, where that is anything. `cuts`: the clears that it knows of.
   */
  | {
      readonly type: 'released'
      readonly held: TokenSet
      readonly digests: readonly TokenDigest[]
      /** Writes on these tokens that were executed a moment ago, and may come again. */
      readonly outcomes?: readonly DedupEntry[]
      readonly cuts?: readonly ReplicatedInvalidation[]
      /** The position up to which the claimant must read the log of missed tag invalidations. */
      readonly missedCutsEnd?: number
    }
  /** The reply to 'missed-cuts', with the position at which the next page begins. */
  | { readonly type: 'cuts'; readonly cuts: readonly ReplicatedInvalidation[]; readonly position: number }
  /** The answer to a claim under another ring: views are exchanged, then it is claimed again. */
  | { readonly type: 'other-ring'; readonly ring: string }
  /**
   * What the answering node holds of the tokens that differ. `known`: those of which it has gone through all that the asking
   * node holds, and can do nothing about the difference; it may still hold something that the asking node lacks.
   */
  | { readonly type: 'compared'; readonly differing: readonly TokenDigest[]; readonly known: readonly TokenDigest[] }
  /** `differing`: the numbers of the blocks that differ. The answer under another ring is 'other-ring'. */
  | { readonly type: 'compared-buckets'; readonly differing: readonly number[] }
  | ({ readonly type: 'keyVersions'; readonly keyVersions: readonly KeyVersion[] } & PageEnd)
  /** The reply to 'pull' and 'fetch'; with 'fetch' there is no cursor, and a key that is not there is left out, unless a floor covers it. */
  | ({ readonly type: 'copies'; readonly copies: readonly ReplicatedRecord[] } & PageEnd)
  /** In order. There are no others below token `to`; of that one there may be more after the last. The answer under another ring is 'other-ring'. */
  | { readonly type: 'scanned'; readonly keys: readonly Uint8Array[]; readonly to: number }
  /** Taken note of; nothing to say. */
  | { readonly type: 'noted' }
  | { readonly type: 'refused'; readonly error: RingholdError }

/** AskSettled is how a request ended. 'refused': nothing listens there. 'failed': no answer in time, or the connection broke: whether it was executed is unknown. */
export type RpcResult =
  | { readonly type: 'reply'; readonly reply: PeerReply }
  | { readonly type: 'refused' }
  | { readonly type: 'failed' }
