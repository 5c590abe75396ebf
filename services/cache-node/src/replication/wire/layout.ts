/**
 * What nodes say to each other about copies, as frames on a stream (sdk/src/protocol/frames has their head). All numbers
 * are little-endian; a u53 is a whole number up to 2^53 − 1 in eight bytes.
 *
 *      every frame   envelope · body             envelope   name chars u8 · incarnation u53 · clock u53 · name
 *
 *      command              [client u53] · the frame of a client, whole (flag: failover). When it was sent stands for how far
 *                           below the clock the version is that was reserved for it; 0: none was
 *      answer               the frame of its outcome or error, whole
 *      apply, copies        [cursor u53] · copy …
 *      fetch, evict, stamps [cursor u53] · stamp …            a spot is a stamp of version 0
 *      claim, recall        [checksum chars u8 · checksum] · token set
 *      list, pull           [cursor u53] · bytes at most u32 · token set
 *      compare              digest …
 *      compared             differing u16 · digest … · digest …     so many that differ, then those that are known
 *      compare-blocks       checksum chars u8 · checksum · width u16 · (block u16 · low u32 · high u32) …
 *      compared-blocks      block u16 …
 *      released             [position u53] · [cuts u16 · cut …] · token set · [outcomes u32 · outcome …] · digest …
 *      applied              result u8 …
 *      other-ring           checksum chars u8 · checksum
 *      noted                nothing
 *      scan                 checksum chars u8 · checksum · token u16 · keys at most u32 · cache chars u8 · cache ·
 *                           prefix bytes u16 · prefix · after bytes u16 · after           no bytes: before all keys of the token
 *      scanned              to token u16 · (key bytes u16 · key) …
 *
 *      cut                  cut …
 *
 *      cut        cache chars u8 · cache · flags u8 (see cutFlags) · tag u32 · version u53 · ttl u53
 *      copy       flags u8 · cache chars u8 · content type chars u8 · key bytes u16 · value bytes u32 · version u53 ·
 *                 [ttl u53] · [client u53 · sequence u32] · [answer] · [tags bytes u16 · tags] · cache · key · content type · value
 *      outcome    client u53 · sequence u32 · version u53 · token u16 · type u8 · [answer]        there is one where the type is above 127
 *      answer     bytes u32 · the frame of an outcome
 *      stamp      cache chars u8 · key bytes u16 · version u53 · cache · key
 *      digest     token u16 · entries u32 · low u32 · high u32
 *      token set  bitmap of 2,048 bytes
 *
 * With the flag `floors`, a frame that has digests or is the last page of a list or pull begins with floors u16 · floor …,
 * after its cursor. A floor is token u16 · version u53 · dropped u53 · ttl u32, and belongs to its token's digest.
 *
 * What is in brackets is there when its flag is set. Lists end with their frame. The id is the asker's and comes back with
 * the reply; replies come in any order.
 */

/** messageBytesMax is the longest frame: the stamps of all that a node may have evicted since it told last, and room to spare. */
export const messageBytesMax = 16_777_216

/** peerFrames are the numbers of the types on the wire. They never change their meaning. */
export const peerFrames = {
  command: 64,
  apply: 65,
  claim: 66,
  reclaim: 67,
  compare: 68,
  list: 69,
  pull: 70,
  fetch: 71,
  evict: 72,
  'compare-buckets': 73,
  scan: 74,
  cut: 75,
  'missed-cuts': 76,
  answer: 96,
  applied: 97,
  released: 98,
  'other-ring': 99,
  compared: 100,
  keyVersions: 101,
  copies: 102,
  noted: 103,
  'compared-buckets': 104,
  scanned: 105,
  cuts: 106,
} as const

/** Of frames: the flags of what is in brackets, or of what is asked. */
export const frameFlags = {
  cursor: 1,
  failover: 2,
  idempotencyKey: 4,
  invalidations: 8,
  floors: 16,
  missedInvalidations: 32,
  ring: 64,
} as const

/** Of copies. */
export const recordFlags = { tombstone: 1, ttl: 2, idempotencyKey: 4, savedReply: 8, tags: 16 } as const

/** Of invalidations. */
export const invalidationFlags = { tag: 1, coming: 2, delivered: 4 } as const

/** The bit in the key length of a listed key that marks a tombstone. */
export const tombstoneBit = 0x8000

/** results are the numbers of what became of a copy. */
export const applyResults = ['held', 'too-large', 'full'] as const

/** Bytes of what has a fixed size. */
export const invalidationBytes = 22
export const envelopeHeadBytes = 17
export const recordHeadBytes = 17
export const keyVersionHeadBytes = 11
export const digestBytes = 14
export const floorBytes = 22
export const bucketBytes = 2
export const bucketSumBytes = 10
export const u53Bytes = 8
export const idempotencyKeyBytes = 12
export const dedupEntryBytes = 23
