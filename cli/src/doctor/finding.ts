/** A finding of `ringhold doctor`, which the console shows too. */
import type { NoticeName, operationNotices } from '@ringhold/cache-node/internal/settings'
import type { NodeNotice } from '../fleet/node-api.ts'

export interface Finding {
  /** A stable identifier that scripts can rely on. */
  readonly code: FindingCode
  /** A problem must be fixed, and makes `doctor` exit with code 4. A notice is only a warning. */
  readonly level: 'problem' | 'notice'
  readonly nodes: readonly string[]
  readonly text: string
  readonly advice: string
}

export type FindingCode =
  | 'unreachable'
  | 'dead'
  | 'not-ready'
  | 'off-ring'
  | 'rings-differ'
  | 'copies-missing'
  | 'too-few-nodes'
  | 'clocks-apart'
  | 'advertised-name'
  | 'memory-full'
  | 'releases-differ'
  | 'caches-differ'
  | 'caches-refused'
  | 'access-differs'
  | 'access-unchecked'
  | 'open-access'
  | 'too-slow'
  | 'memory-waits'
  | 'failed-assertions'
  | 'commands-refused'
  | 'commands-denied'
  | 'rate-limited'
  | 'certificates-refused'
  | 'no-default-shares'
  | 'script-limit'
  | 'oversized-writes'
  | 'keyspace-notifications'
  | (typeof operationNotices)[NoticeName]['code']
  | 'large-collections'
  | 'eviction-misses'
  | 'node-loss'
  | 'machine-loss'
  | 'zone-loss'
  | 'no-spare-memory'
  | 'no-reserved-memory'
  | 'weights-mismatch'
  | 'single-copies'
  | 'incomplete-handover'
  | 'broken-link'
  | 'seeds-lost'
  | 'handshake-failed'
  | 'machine-memory'
  | 'file-rejected'
  | NodeNotice['code']

export function isProblem({ level }: Finding): boolean {
  return level === 'problem'
}

export function problem(code: FindingCode, nodes: readonly string[], text: string, advice: string): Finding {
  return { code, level: 'problem', nodes, text, advice }
}

export function notice(code: FindingCode, nodes: readonly string[], text: string, advice: string): Finding {
  return { code, level: 'notice', nodes, text, advice }
}
