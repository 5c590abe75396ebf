/** Size limits on what a node accepts. The SDK and the node enforce them with the same code. */
export interface Limits {
  /** Maximum key length in UTF-8 bytes. */
  readonly keyBytesMax: number
  /** Maximum value size in bytes. */
  readonly valueBytesMax: number
  /** Maximum length of a content type, in characters. */
  readonly contentTypeCharsMax: number
}

/** The default limits of a cache: keys of up to 512 bytes and values of up to 1 MiB. */
export const defaultLimits: Limits = { keyBytesMax: 512, valueBytesMax: 1_048_576, contentTypeCharsMax: 255 }

/** The longest prefix of a listing or a clear in the SDK. A shortened key keeps only this much (see long-key.ts). */
export const prefixBytesMax = 447

/** The highest limits that a cache can be configured with: values of up to 8 MiB. They also apply between nodes. */
export const highestLimits: Limits = { ...defaultLimits, valueBytesMax: 8_388_608 }

/**
 * The longest TTL that a node stores: 100,000 years, in milliseconds. A longer TTL is shortened to it, so that an
 * expiry time is always an exact integer and a valid date.
 */
export const ttlMsMax = 3_155_760_000_000_000

/**
 * The margin for detecting timestamps: 366 days, in milliseconds. A TTL this close to the current Unix time is refused,
 * because it is evidently a timestamp such as `Date.now() + 60_000`.
 */
export const timestampMarginMs = 31_622_400_000

/** Maximum number of caches that have data on a node at one time. A cache that has only tombstones counts too. */
export const cachesMax = 65_535

/** Maximum number of versions that a condition can list. */
export const conditionVersionsMax = 8_192

/** Maximum number of tags per entry. */
export const tagsMax = 128
/** Maximum length of a tag in UTF-8 bytes. */
export const tagBytesMax = 256

/** Maximum number of commands in a batch request. */
export const batchCommandsMax = 1_000
/** Maximum size of a batch request in bytes. */
export const batchBytesMax = 4_194_304

/** Maximum number of commands in a key batch. */
export const keyBatchCommandsMax = 1_024
/** Maximum size of the commands in a key batch, and of its result, in bytes. */
export const keyBatchBytesMax = 262_144

/** Maximum number of fields of a Redis hash, or members of a set. It bounds the time of a command that lists them. */
export const hashFieldsMax = 65_536

/** Maximum length of the name of a channel, or of a pattern, in bytes. */
export const channelBytesMax = 1_024
/** Maximum size of a published message in bytes. */
export const messageBytesMax = 1_048_576
