/** The CLI's exit codes. Scripts can rely on them, and `--help` lists them. */
import { type ErrorCode, isErrorCode } from '@ringhold/sdk/internal/protocol'

export const exitCodes = {
  ok: 0,
  /** The command failed. */
  failure: 1,
  /** An argument or environment variable is invalid, and the command did nothing. */
  usage: 2,
  /** The key is not in the cache. */
  keyNotFound: 3,
  /** The fleet is degraded: a member is dead or unreachable, or the nodes disagree about the ring or its members. */
  degraded: 4,
} as const

export type ExitCode = (typeof exitCodes)[keyof typeof exitCodes]

const usageCodes: readonly ErrorCode[] = [
  'RINGHOLD_BAD_OPTION',
  'RINGHOLD_BAD_KEY',
  'RINGHOLD_BAD_CACHE',
  'RINGHOLD_BAD_CHANNEL',
  'RINGHOLD_BAD_TTL',
  'RINGHOLD_BAD_CONTENT',
  'RINGHOLD_NODE_UNKNOWN',
  'RINGHOLD_MEMBER_NOT_FOUND',
]

/** Returns the process exit code for an error. */
export function exitCodeOf(error: unknown): ExitCode {
  const code = errorCodeOf(error)
  if (code === undefined) return exitCodes.failure
  if (code === 'RINGHOLD_KEY_NOT_FOUND') return exitCodes.keyNotFound
  return usageCodes.includes(code) ? exitCodes.usage : exitCodes.failure
}

/** Returns an error's Ringhold error code, or undefined if it has none. */
export function errorCodeOf(error: unknown): ErrorCode | undefined {
  const code = typeof error === 'object' && error !== null && 'code' in error ? error.code : undefined
  return isErrorCode(code) ? code : undefined
}
