export type { Cache } from './cache-type.ts'
export type { LateDelete } from './call/late/late-deletes.ts'
export type { LateInvalidation } from './call/late/late-invalidations.ts'
export type { CacheOptions, CallOptions, EntryOptions, ManyOptions, NearCacheOptions } from './call-options.ts'
export { Ringhold } from './client.ts'
export type { ClientStats } from './client-state.ts'
export type { Codec } from './codecs/codec.ts'
export { json } from './codecs/default-json.ts'
export { typedJson } from './codecs/typed-json.ts'
export type { ChangeOptions, ChangeResult, CollectionOptions } from './collections/collection.ts'
export type { FieldsOf, FieldType, FieldTypes, NumberFieldsOf } from './collections/field-types.ts'
export type { Hash } from './collections/hash.ts'
export type { ConsumeOptions, Limiter, LimitPolicy, LimitResult } from './collections/limiter.ts'
export { limitHeaders } from './collections/limiter.ts'
export type { MemberSet } from './collections/member-set.ts'
export type {
  RangeOptions,
  RankOptions,
  ScoreOptions,
  ScoreRangeOptions,
  SortedSet,
  SortedSetOptions,
  TrimOptions,
} from './collections/sorted-set.ts'
export type {
  CountOptions,
  DeleteOptions,
  ExportedEntry,
  ImportOptions,
  SetEntry,
  SetOptions,
  TakeOptions,
  TouchOptions,
  WriteOptions,
} from './commands.ts'
export type { EnvOptions } from './environment.ts'
export type { ClientStatus, RingholdEvents } from './events.ts'
export type { NodeStats, Routing } from './fleet/fleet.ts'
export type { KeysOptions, ListOptions } from './listing.ts'
export type { LoadContext, LoadedValues, LoadOptions, WrapOptions } from './loading/get-or-set.ts'
export type { LockContext, LockOptions, LockResult } from './locking/with-lock.ts'
export type { HotValueStats } from './near-cache/hot-values.ts'
export type { NearCacheStats } from './near-cache/near-caches.ts'
export type { RingholdOptions } from './options.ts'
export {
  type Ack,
  type ErrorCode,
  type ErrorFacts,
  errorTable,
  isErrorCode,
  type MissReason,
  type RankedMember,
  RingholdError,
  type Topology,
  type TopologyMember,
  type Version,
} from './protocol/index.ts'
export type { PublishOptions } from './pubsub/arguments.ts'
export type { PubSubStats } from './pubsub/pubsub.ts'
export type {
  ChannelOrPattern,
  Message,
  MessageHandler,
  SubscribeOptions,
  Subscription,
} from './pubsub/subscription.ts'
export type { CopyRole, Count, Entry, Lookup, SetResult } from './results.ts'
export { RingholdPartialError } from './results.ts'
export type { CommandTrace, KeyTrace, PublishTrace, RetryTrace, TraceOutcome } from './tracing/channels.ts'
export type { AddressMap } from './transport/address.ts'
export type { Token } from './transport/credentials.ts'
export type { Tls } from './transport/tls.ts'
export type { TlsOptions } from './transport/upgrade.ts'
export type { UpdateOptions } from './updating/update.ts'
export type { AssignableToCache, CacheWithSchema, ValidatedCache, ValidatedCacheOptions } from './validated-cache.ts'
export type { StandardSchema } from './validation/standard-schema.ts'
