/** The `@ringhold/cache-node/settings` entry point, with which the CLI reads settings as a node does. It is unstable. */

export { longWaitMs } from '../memory/account.ts'
export { type NoticeName, noticeNames, operationNotices } from '../operations/notices.ts'
export { leaveMsMax } from '../replication/rebalance/handover.ts'
export { setV8Flag } from '../runtime/tuning/v8-flags.ts'
export { allocatorEnv } from './allocator.ts'
export { groupingCachesIn } from './caches-variable.ts'
export { credentialAsPathIn } from './credential-paths.ts'
export { isLocalHost } from './machine.ts'
export { appendedLine, decodeText, encodingOf } from './text-file.ts'
export { clientTlsOf, type PemFile } from './tls-files.ts'
export {
  booleanOf,
  bytesOf,
  isAuto,
  listOf,
  secretWarnings,
  unquoted,
  unquotedEnvironment,
  withoutCredentials,
} from './values.ts'
export { variableWarnings } from './variable-warnings.ts'
