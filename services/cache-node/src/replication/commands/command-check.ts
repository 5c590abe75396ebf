import {
  type CommandView,
  checkCacheName,
  checkContentType,
  checkKeyBytes,
  checkTtlMs,
  isUtf8,
  type Limits,
  RingholdError,
  tagsIn,
} from '@ringhold/sdk/protocol'

/** Validates commands against the node's limits. */
export class CommandCheck {
  readonly #limits: Limits
  /**
   * The cache name and content type that were validated last, so that most commands need a string comparison instead of
   * a pattern match. They start as undefined, because a client could send an empty string.
   */
  #checkedCache: string | undefined
  #checkedType: string | undefined

  constructor(limits: Limits) {
    this.#limits = limits
  }

  /** Throws a RingholdError if the command's cache name, key, TTL, tags, value size or content type is invalid. */
  check(command: CommandView): void {
    const { cache, bytes, from, to } = command
    const { keyBytesMax, valueBytesMax } = this.#limits
    if (cache !== this.#checkedCache) {
      checkCacheName(cache)
      this.#checkedCache = cache
    }
    // Check the key in place. A view of it is allocated only to build the error.
    if (from === to || to - from > keyBytesMax || !isUtf8(bytes, from, to)) checkKeyBytes(command.key, this.#limits)
    if (command.type === 'get') return
    const { value, contentType, ttlMs, tags } = command
    if (ttlMs !== undefined) checkTtlMs(ttlMs)
    if (command.type !== 'set') return
    // Parsing the tags throws if they are malformed.
    if (tags !== undefined) tagsIn(tags)
    if (value.length > valueBytesMax) {
      throw new RingholdError('RINGHOLD_VALUE_TOO_LARGE', {
        detail: `the value has ${value.length} bytes, but the limit is ${valueBytesMax}`,
      })
    }
    if (contentType === this.#checkedType) return
    checkContentType(contentType, this.#limits)
    this.#checkedType = contentType
  }
}
