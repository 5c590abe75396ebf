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

/** CommandCheck holds commands against the limits of the node. */
export class CommandCheck {
  readonly #limits: Limits
  /** The names of cache and content type that were checked last: a comparison instead of a pattern for most commands. Undefined, not empty: that a client may send. */
  #checkedCache: string | undefined
  #checkedType: string | undefined

  constructor(limits: Limits) {
    this.#limits = limits
  }

  /** check throws what is wrong with a command, as a RingholdError. */
  check(command: CommandView): void {
    const { cache, bytes, from, to } = command
    const { keyBytesMax, valueBytesMax } = this.#limits
    if (cache !== this.#checkedCache) {
      checkCacheName(cache)
      this.#checkedCache = cache
    }
    // Without a view of the key, which is needed only to say what is wrong with it.
    if (from === to || to - from > keyBytesMax || !isUtf8(bytes, from, to)) checkKeyBytes(command.key, this.#limits)
    if (command.type === 'get') return
    const { value, contentType, ttlMs, tags } = command
    if (ttlMs !== undefined) checkTtlMs(ttlMs)
    if (command.type !== 'set') return
    // Throws where they are not as they should be.
    if (tags !== undefined) tagsIn(tags)
    if (value.length > valueBytesMax) {
      throw new RingholdError('RINGHOLD_VALUE_TOO_LARGE', { detail: `the value exceeds ${valueBytesMax} bytes` })
    }
    if (contentType === this.#checkedType) return
    checkContentType(contentType, this.#limits)
    this.#checkedType = contentType
  }
}
