/** A decoded copy of an entry's header. One instance is reused for every lookup to avoid allocations. */
export class EntryHead {
  log = 0
  frequency = 0
  keyLength = 0
  valueLength = 0
  contentType = 0
  version = 0
  /** The entry's expiry time, or undefined if it never expires. For a tombstone, the end of its grace period. */
  deadline: number | undefined = undefined
  /** The keyed hash of the key that was looked up. */
  hash = 0
  /** The offset of the value within the entry, which is the length of the header plus the key. */
  valueAt = 0
}
