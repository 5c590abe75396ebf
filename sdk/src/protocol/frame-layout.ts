/**
 * The binary wire format. Commands, responses and control messages are sent as length-prefixed frames. All numbers are
 * little-endian. In the table, ─► is from client to node and ◄─ is from node to client.
 *
 *       0         4         8      9       10
 *       │ length  │ id      │ type │ flags │ body …                 length counts the bytes after the length field
 *
 *       prefix        cache length u8 · content type u8 · key length u16 · cache · key
 *       identity      sequence number u32 · send time u32 · time left u32    (milliseconds on the sender's clock)
 *
 *       get       ─►  prefix · [version u53] · [lease u53 · ttl u32 · load u32]
 *       set       ─►  prefix · [identity] · [ttl u53] · [condition] · [tags length u16 · tags] · [content type] · value
 *       delete    ─►  prefix · [identity] · [condition]
 *       increment ─►  prefix · [identity] · [ttl u53] · [condition] · which u8 · by i64 · [initial i64] · [min i64] ·
 *                     [max i64]
 *       touch     ─►  prefix · [identity] · [ttl u53] · [condition] · [value limit u32]   (also get-and-touch, take)
 *       lease     ─►  prefix · [identity] · [ttl u53] · [condition] · lease u53 · wait u32 · [load u32] ·
 *                     [tags length u16 · tags]
 *       query     ─►  prefix · request                        a typed operation that reads (operation-request.ts)
 *       operate   ─►  prefix · [identity] · request           one that writes; a hit carries the result of both
 *       batch     ─►  prefix · [identity] · request           commands on one key (key-batch.ts), answered by a hit
 *       hit       ◄─  content type u8 · version u53 · [ttl u53] · [tags length u16 · tags] · [copies u16] ·
 *                     [content type] · value
 *                     (the value is omitted if the client already has this version)
 *       created   ◄─  version u53 · copies u16                (also replaced)
 *       deleted   ◄─  [version u53 · copies u16]              describes the tombstone (also absent)
 *       counted   ◄─  value i64 · created u8 · version u53 · copies u16 · [ttl u53]
 *       failed    ◄─  [version u53]                           the condition failed
 *       error     ◄─  code and facts as JSON
 *       miss      ◄─  [reason u8]
 *       accepted, held, ping, pong, goodbye                   no body
 *       hello         protocol version u16 · limits u32 × 3 · name · ring checksum · capabilities u32 · client id u53
 *       ring      ◄─  the new ring checksum
 *       changed   ◄─  sequence u32 · [key hash u32]           a watched key changed, or the reply to a watch ping
 *       cleared   ◄─  sequence u32 · cache · tag hash u32 …   tags were invalidated; without any, the cache was cleared
 *       trace     ─►  W3C traceparent of the command in the next frame
 *       silent    ─►  the name of another node that does not respond to this client
 *       resume    ─►  no body; the id is the number of error frames that the client has received
 *       retry     ─►  no body; the id is how many milliseconds ago the next write was first sent and may have run
 *
 * Fields in brackets are present only if their flag is set. Two more flags give the acknowledgement level of a write.
 * The sender of a command chooses its id and the response repeats it, so responses can arrive in any order. A u53 is an
 * unsigned integer up to 2^53 − 1 in eight bytes. A common content type is a one-byte code. Any other is written before
 * the value, as a length byte and a Latin-1 string.
 *
 * A side that receives a malformed frame sends an error frame with id 0 and closes the connection, because frame
 * boundaries cannot be trusted after one wrong length.
 */

/**
 * The protocol version that both sides send in their hello frame. The major version also appears after `ringhold/` in
 * the Upgrade header.
 */
export const protocolRelease = 1

/** The value of the HTTP Upgrade header that switches a connection to the binary protocol. */
export const upgradeProtocol = 'ringhold/1'

/** The content type of an HTTP request or response whose body consists of frames. */
export const framesContentType = 'application/vnd.ringhold.frames'

/** The wire codes of the frame types. A code never changes its meaning. */
export const frameTypes = {
  get: 1,
  set: 2,
  delete: 3,
  increment: 4,
  touch: 5,
  'get-and-touch': 6,
  take: 7,
  lease: 8,
  query: 9,
  operate: 10,
  batch: 11,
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
  silent: 40,
  resume: 41,
  retry: 42,
} as const

/** The bits of a frame's flags byte. Some bits have different meanings in different frame types. */
export const frameFlags = {
  /**
   * The sender routes commands itself, so a node that is not the coordinator refuses the command instead of forwarding
   * it.
   */
  direct: 1,
  ttl: 2,
  /** On a get: request the key's lease if it is missing. On a miss: that lease was granted. */
  lease: 2,
  condition: 4,
  /**
   * On a get: the client already has the value of the given version. On a hit: that version is current, so the value is
   * omitted.
   */
  version: 8,
  /** A take or get-and-touch includes the largest value size that its caller accepts. */
  valueLimit: 8,
  /** A lease command includes the time limit for loading the value. */
  load: 8,
  /** On a set without a TTL: the cache's default TTL does not apply. */
  neverExpires: 8,
  /** On a `take` or `get-and-touch`: the response should include the number of nodes that stored the change. */
  reportCopies: 128,
  /**
   * On a hit: the frame includes the number of nodes that stored the change. It is set only if the command had the
   * `reportCopies` flag.
   */
  hitCopies: 4,
  reason: 16,
  /** On a get: a hit may have an empty value. */
  omitValue: 16,
  /**
   * `ackOne` acknowledges a write when one node has stored it, and `ackNone` as soon as it is accepted. With neither
   * flag, the node waits for all owners.
   */
  ackOne: 16,
  ackNone: 32,
  /** On a get: a hedged read, which a replica answers from its own copy or declines with a `held` frame. */
  hedge: 32,
  /**
   * On a get or a query: do not count a hit or a miss, because the read was also sent to the coordinator, or only
   * inspects the entry. /v1/stats still includes it if it is hedged.
   */
  duplicate: 4,
  /** A write includes its idempotency key and its deadline. */
  identity: 64,
  /** On a hit: the frame includes tags. On a get: the client requests tags. */
  hitTags: 64,
  /** A set or a lease command includes tags. */
  tags: 128,
  /**
   * On a get: subscribe to changes of the key. On a hit: the subscription is active. On a ping: request the sequence
   * number of the latest invalidation message.
   */
  watch: 128,
} as const

/** Size of a frame's length field, in bytes. */
export const lengthBytes = 4
/** Size of a frame's header (length, id, type and flags), in bytes. */
export const headBytes = 10

/** Size of the fixed fields between a command's frame header and its cache name, in bytes. */
export const commandHeadBytes = 4

/** The flag in an increment frame which says that its operands are 128-bit instead of 64-bit integers. */
export const wideOperands = 8

/** Size of a write's sequence number, send time and remaining time, in bytes. */
export const idempotencyKeyBytes = 12

/** The most bytes that a frame can contain besides its value: cache name, key, condition, tags and content type. */
export const frameOverheadBytesMax = 102_912

/** Condition types, indexed by their wire code. */
export const conditionTypes = ['absent', 'present', 'version', 'not-version', 'lease'] as const

/** Common content types, which are sent as their index in this list. */
export const knownContentTypes = ['application/octet-stream', 'application/json', 'text/plain; charset=utf-8'] as const

/** The content type code which means that the type follows as a string. */
export const namedContentType = 255
