/**
 * The errors of stored hashes, sets and sorted sets. The SDK and HTTP get them as they are. Each has a class, because
 * its code alone does not tell `commandErrorOf` which reply a Redis client expects.
 */
import {
  type CollectionType,
  collectionTypeOf,
  corruptCollection,
  hashFieldsMax,
  RingholdError,
} from '@ringhold/sdk/internal/protocol'

export class WrongTypeError extends RingholdError {
  constructor(type: CollectionType, storedContentType: string) {
    const found = collectionTypeOf(storedContentType)?.noun ?? `value of the type ${storedContentType}`
    super(type.error, { detail: `the key holds a ${found}, not a ${type.noun}` })
  }
}

export class CorruptCollectionError extends RingholdError {
  constructor(type: CollectionType) {
    super(type.error, corruptCollection(type).facts)
  }
}

export class FullCollectionError extends RingholdError {
  readonly type: CollectionType
  /** The number of elements that the refused write would have left. */
  readonly size: number

  constructor(type: CollectionType, size: number) {
    const detail = `the ${type.noun} would have more than ${hashFieldsMax} ${type.elements}, which is the limit`
    super('RINGHOLD_VALUE_TOO_LARGE', { detail, advice: 'Remove some, or use several keys.' })
    this.type = type
    this.size = size
  }
}
