/**
 * The node retries for Redis clients, because they do not. The replication engine retries the commands on a key
 * (replication/commands/routing.ts), and this file retries scans and flushes.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { defaultReplicationSettings } from '../../replication/settings.ts'
import type { Backend } from './backend.ts'
import type { Step } from './steps.ts'

/** The node retries a command for as long as nodes remember a write's idempotency key. A failover takes less time. */
export const retryWindowMs = defaultReplicationSettings.dedupWindowMs
/** The delay before the first retry of a scan or a flush, and the value at which it stops doubling. */
const firstBackoffMs = 10
const lastBackoffMs = 200

/** Runs an operation that is safe to repeat, such as a scan, and retries it with exponential backoff and jitter. */
export async function withRetries<Result>(
  backend: Backend,
  { caller, acceptedAt }: Pick<Step, 'caller' | 'acceptedAt'>,
  operation: () => Promise<Result>,
): Promise<Result> {
  for (let retries = 0; ; retries++) {
    try {
      return await operation()
    } catch (error) {
      const isRetryable = error instanceof RingholdError && error.retryable
      if (!isRetryable || caller.destroyed || backend.now() - acceptedAt >= retryWindowMs) throw error
      await pause(Math.min(lastBackoffMs, firstBackoffMs * 2 ** retries) * (0.5 + Math.random() / 2))
      caller.checkHangUp()
    }
  }
}
