/** The `@ringhold/cache-node/internal/settings` entry point, with which the CLI reads settings as a node does. It is unstable. */

export { recentMs } from './auth/recent-names.ts'
export { allocatorEnv } from './config/allocator.ts'
export { groupingCachesIn } from './config/caches-variable.ts'
export { credentialAsPathIn, tokensFileAsTokenIn } from './config/credential-paths.ts'
export { isNodeVariable } from './config/foreign-variables.ts'
export { isLocalHost } from './config/machine.ts'
export { appendedLine, decodeText, encodingOf } from './config/text-file.ts'
export { clientTlsOf, type PemFile } from './config/tls-files.ts'
export {
  booleanOf,
  bytesOf,
  isAuto,
  listOf,
  secretWarnings,
  unquoted,
  unquotedEnvironment,
  withoutCredentials,
} from './config/values.ts'
export { variableWarnings } from './config/variable-warnings.ts'
export { longWaitMs } from './memory/account.ts'
export { containerBytesFor, memoryBytesFor } from './memory/sizes.ts'
export { type NoticeName, noticeNames, operationNotices } from './operations/notices.ts'
export { queueAdvice, queueNames } from './operations/types/unsupported.ts'
export { leaveMsMax } from './replication/rebalance/handover.ts'
export { setV8Flag } from './runtime/tuning/v8-flags.ts'
export { defaultShareSlots } from './store/eviction/shares.ts'
export { wallMsOf } from './store/hybrid-clock.ts'
