export {
  type Accepted,
  type Ack,
  ackOf,
  type ByteCommand,
  type Command,
  type Condition,
  type ConditionFailed,
  type Counted,
  conditionOf,
  type DeleteCommand,
  type Deleted,
  type GetCommand,
  type Hit,
  type IncrementCommand,
  type LeaseCommand,
  type Miss,
  type MissReason,
  missReasons,
  type Outcome,
  type OutcomeOf,
  type SetCommand,
  type TakeCommand,
  type TouchCommand,
  type Version,
  type Watching,
  type Written,
} from './command.ts'
export {
  type ErrorCode,
  type ErrorEntry,
  type ErrorFacts,
  errorTable,
  isErrorCode,
  type Problem,
  problemOf,
  RingholdError,
  withUnknownOutcome,
} from './errors.ts'
export * from './frames.ts'

export {
  defaultContentType,
  errorOf,
  etagOf,
  type HttpReply,
  headerNames,
  keyPath,
  parseEtags,
  parseTags,
} from './http.ts'
export {
  checkCacheName,
  checkContentType,
  checkKey,
  checkKeyBytes,
  checkTtlMs,
  isTtlMs,
  isUtf8,
  isWellFormed,
  utf8BytesPerUnit,
  utf8Length,
} from './key.ts'
export {
  batchBytesMax,
  batchCommandsMax,
  cachesMax,
  conditionVersionsMax,
  defaultLimits,
  highestLimits,
  type Limits,
  tagBytesMax,
  tagsMax,
  ttlMsMax,
} from './limits.ts'
export { freshOf, keptOf, keptType, missingType, staleMsOf, unmarkedType } from './stale-value.ts'
export { encodeTag, packTags, tagsBytes, tagsIn, unpackTags, writeTags } from './tags.ts'
export { isOnRing, readTopology, ringOf, type Topology, type TopologyMember } from './topology.ts'
