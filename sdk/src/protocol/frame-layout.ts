/**
 * Frames: commands, answers and news between two parties, as bytes on a stream. All numbers are little-endian.
 *
 *      0         4         8      9       10
 *      │ length  │ id      │ type │ flags │ body …                 length counts what comes after itself
 *
 *      get       ─►  cache chars u8 · content type u8 · key bytes u16 · cache · key · [version u53]
 *      set       ─►  the same · [identity] · [ttl u53] · [condition] · [tags bytes u16 · tags] · [content type] · value
 *      delete    ─►  the same · [identity] · [condition]
 *      increment ─►  the same · [identity] · [ttl u53] · [condition] · which u8 · by i64 · [initial i64] · [min i64] · [max i64]
 *      touch     ─►  the same · [identity] · [ttl u53] · [condition] · [largest value u32]   (get-and-touch and take likewise)
 *      lease     ─►  the same · [identity] · [ttl u53] · [condition] · lease u53 · wait u32
 *      identity      number of the write u32 · sent u32 · left u32     the latter two in milliseconds, by the clock of the sender
 *      hit       ◄─  content type u8 · version u53 · [ttl u53] · [tags bytes u16 · tags] · [content type] · value, left out where
 *                    it is of the version asked with
 *      created   ◄─  version u53 · copies u16                          (replaced likewise)
 *      deleted   ◄─  [version u53 · copies u16]                        of the tombstone (absent likewise)
 *      counted   ◄─  value i64 · created u8 · version u53 · copies u16 · [ttl u53]
 *      failed    ◄─  [version u53]                                     the condition did not hold
 *      error     ◄─  code and facts as JSON
 *      miss      ◄─  [reason u8]                                       why it is missing, where that is known
 *      accepted, held, ping, pong, goodbye                             no body
 *      hello         release of the protocol u16 · limits u32 × 3 · name · checksum of the ring · capabilities u32 · client u53
 *      ring      ◄─  checksum of the ring, which has changed
 *      changed   ◄─  number u32 · [hash of the key u32]                of what this stream watches; also answers a ping that asks for it
 *      trace     ─►  W3C traceparent of the command in the next frame
 *      cleared   ◄─  number u32 · cache                                (see services/cache-node/src/watches)
 *
 * What is in brackets is there when its flag is set. Two flags of a write say when it is acknowledged. An id is chosen by the asker and comes back with the answer;
 * answers may come in any order. A u53 is a whole number up to 2^53 − 1 in eight bytes. A content type is one byte
 * where it is one of the known ones, else its length in one byte and its text in Latin-1 come before the value.
 *
 * A party that gets a frame it cannot read says so with an error frame of id 0 and closes that connection: after one
 * wrong length nothing that follows can be trusted.
 */

/** protocolRelease is what both sides name in their hello. The number behind `ringhold/` in the upgrade is its first part. */
export const protocolRelease = 1

/** upgradeProtocol is what the Upgrade header names. */
export const upgradeProtocol = 'ringhold/1'

/** framesContentType is that of frames as the body of a request or a reply. */
export const framesContentType = 'application/vnd.ringhold.frames'

/** frameTypes are the numbers of the types on the wire. They never change their meaning. */
export const frameTypes = {
  get: 1,
  set: 2,
  delete: 3,
  increment: 4,
  touch: 5,
  'get-and-touch': 6,
  take: 7,
  lease: 8,
  hit: 16,
  miss: 17,
  created: 18,
  replaced: 19,
  deleted: 20,
  absent: 21,
  conditionFailed: 22,
  error: 23,
  accepted: 24,
  counted: 25,
  held: 26,
  hello: 32,
  ring: 33,
  goodbye: 34,
  ping: 35,
  pong: 36,
  changed: 37,
  cleared: 38,
  trace: 39,
} as const

/** frameFlags are the bits of the flags; each type uses some of them. */
export const frameFlags = {
  /** The sender routes itself: a node that is not the coordinator refuses instead of forwarding. */
  direct: 1,
  ttl: 2,
  condition: 4,
  /** Of a get: its sender has the value of this version. Of a hit: that is the value, so it is left out. */
  version: 8,
  /** A take or get-and-touch says how large a value its caller accepts. */
  valueLimit: 8,
  reason: 16,
  /** A write is acknowledged when one node holds it, or when it was accepted. Neither: when all owners hold it. */
  ackOne: 16,
  ackNone: 32,
  /** A write says which it is, and until when it may be begun. */
  identity: 64,
  /** A hit has tags, see tags.ts. A get asks for them: who does not know that leaves them out. */
  hitTags: 64,
  /** A set has tags. */
  tags: 128,
  /** A get wants to hear when its key changes; a hit says that this will be told; a ping asks whether everything was. */
  watch: 128,
} as const

/** lengthBytes is the size of the length field, headBytes that of everything before the body. */
export const lengthBytes = 4
export const headBytes = 10

/** commandHeadBytes is what a command has between its head and its cache name. */
export const commandHeadBytes = 4

/** The bit of an increment's `which` byte that makes each of its operands an i128 instead of an i64. */
export const wideOperands = 8

/** identityBytes is what the identity of a write takes. */
export const identityBytes = 12

/** frameOverheadBytesMax is how much longer a frame can be than the value in it: names, key, condition, tags, content type. */
export const frameOverheadBytesMax = 102_912

/** conditionTypes are the numbers of the conditions on the wire. */
export const conditionTypes = ['absent', 'present', 'version', 'not-version', 'lease'] as const

/** knownContentTypes travel as their index. */
export const knownContentTypes = ['application/octet-stream', 'application/json', 'text/plain; charset=utf-8'] as const

/** namedContentType says that the content type follows as text. */
export const namedContentType = 255
