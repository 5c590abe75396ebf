/** An application process for locks.long.ts. It takes one lock again and again, and reports each job to its parent. */
import { setTimeout as pause } from 'node:timers/promises'
import { type LockContext, Ringhold, type RingholdError } from '@ringhold/sdk'
import { releasedSdk } from './released-build.ts'

/** Times are on the machine's monotonic clock, which all processes share. */
export type Report =
  | { readonly type: 'ready' }
  | { readonly type: 'started'; readonly fence: number; readonly atMs: number }
  /** `trustedMs` is the last time at which the job saw that its signal was not aborted. */
  | { readonly type: 'ended'; readonly fence: number; readonly trustedMs: number; readonly isAborted: boolean }
  | { readonly type: 'result'; readonly fence: number | undefined; readonly outcome: string }

/** The parent's instruction to make the next job last this long, or to exit. */
export type Order = { readonly jobMs: number } | 'stop'

const [nodes = '', key = '', ttlMs, release] = process.argv.slice(2)
const nowMs = () => Number(process.hrtime.bigint()) / 1e6
const tell = (report: Report) => process.send?.(report)
const Client = release ? await releasedSdk(release) : Ringhold
const cache = await Client.connect({ nodes, connectTimeoutMs: 30_000, failOpen: true })
let isStopping = false
let nextJobMs: number | undefined
let lastFence: number | undefined
process.on('disconnect', () => process.exit())
process.on('message', (order: Order) => {
  if (order === 'stop') isStopping = true
  else nextJobMs = order.jobMs
})

async function job({ signal, fence }: LockContext): Promise<void> {
  const startedMs = nowMs()
  const jobMs = nextJobMs ?? (Math.random() < 0.05 ? 1_500 : 50 * Math.random())
  let trustedMs = Number.NEGATIVE_INFINITY
  nextJobMs = undefined
  lastFence = fence
  tell({ type: 'started', fence, atMs: startedMs })
  for (let atMs = startedMs; !signal.aborted; atMs = nowMs()) {
    trustedMs = atMs
    if (atMs - startedMs >= jobMs) break
    await pause(5)
  }
  tell({ type: 'ended', fence, trustedMs, isAborted: signal.aborted })
}

tell({ type: 'ready' })
while (!isStopping) {
  lastFence = undefined
  const outcome = await cache.withLock(key, job, { ttlMs: Number(ttlMs), waitMs: 2_000, minCopies: 2 }).then(
    ({ acquired }) => (acquired ? 'acquired' : 'taken'),
    (error: RingholdError) => error.code ?? String(error),
  )
  tell({ type: 'result', fence: lastFence, outcome })
  await pause(100 * Math.random())
}
await cache.close()
process.disconnect?.()
