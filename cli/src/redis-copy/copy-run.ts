/** What `import` and `export` share around the copy: options, connections, stop signals, progress and the result. */
import { databases } from '@ringhold/cache-node/internal/redis-keys'
import type { Cache, Ringhold } from '@ringhold/sdk'
import { checkCacheName, RingholdError } from '@ringhold/sdk/internal/protocol'
import { Pipeline } from '../backup/pipeline.ts'
import { keepHeapSmall } from '../backup/tuning/small-heap.ts'
import type { Context } from '../context.ts'
import { exitCodes } from '../exit-code.ts'
import { type RingStats, statsOfRing } from '../fleet/ring-stats.ts'
import { withClient } from '../fleet/with-cache.ts'
import { StopSignals } from '../local-fleet/stop-signals.ts'
import { plural } from '../output/format.ts'
import { errorLine } from '../output/report.ts'
import { withProgress } from '../output/terminal.ts'
import { CacheLayout } from './cache-layout.ts'
import { Copier, type CopySource, type CopyTarget } from './copier.ts'
import { type RedisTlsFiles, redisAddressOf, redisUrlOf } from './redis-address.ts'
import { RedisDatabase } from './redis-database.ts'
import { type CopyCounts, CopyTally } from './tally.ts'

export interface CopyOptions extends RedisTlsFiles {
  readonly cache?: string
  readonly prefix?: string
  readonly newPrefix?: string
  readonly values?: 'json' | 'text'
  readonly dryRun?: boolean
}

/** The result of a command, and the document of `--json`. */
export interface CopyResult extends CopyCounts, CopyFindings {
  /** The URL without its user and password. */
  readonly redis: string
  readonly cache: string
  readonly dryRun: boolean
  readonly ms: number
}

export interface CopyFindings {
  /** The number of entries that the target has evicted meanwhile, or null if it cannot say. */
  readonly evicted: number | null
  /** For the dry run of an import: the memory that the keys need with their replicas, and what the fleet has left. */
  readonly memory?: { readonly neededBytes: number; readonly freeBytes: number }
  /** For an export: the number of entries with tags. */
  readonly tagged?: number
  readonly warnings: readonly string[]
}

/** Both ends of a copy. */
export interface CopyRun {
  readonly context: Context
  readonly options: CopyOptions
  readonly redis: RedisDatabase
  readonly client: Ringhold
  readonly cache: Cache
  readonly layout: CacheLayout
  /** The statistics of each node before the copy. */
  readonly nodes: RingStats
  /** Repeats the fleet's calls. It has no tasks, so that checks are still repeated after another key has failed. */
  readonly retries: Pipeline
  readonly prefix: Buffer
  readonly tally: CopyTally
}

export interface CopyJob {
  readonly direction: 'import' | 'export'
  readonly source: CopySource
  readonly target: CopyTarget
  /** Returns the work done so far, and an estimate of the total. */
  readonly progress: () => readonly [done: number, total: number]
  /** Passes every selected key to the copier, until the signal aborts. */
  readonly feed: (copier: Copier, signal: AbortSignal) => Promise<void>
}

/** Connects to Redis and to the fleet, and runs one direction's `copy`. */
export async function runCopy(
  context: Context,
  url: string,
  options: CopyOptions,
  copy: (run: CopyRun) => Promise<CopyFindings>,
): Promise<CopyResult> {
  const startedAt = performance.now()
  const address = redisAddressOf(url, options, context.env)
  const name = options.cache ?? cacheOf(address.database)
  checkCacheName(name)
  keepHeapSmall()
  const tally = new CopyTally()
  const useBoth = async (redis: RedisDatabase, client: Ringhold) => {
    const { nodes, failure } = await statsOfRing(client, context, name)
    const stats = nodes.values().find((node) => node !== undefined)
    if (stats === undefined) throw unknownSettings(name, failure)
    const layout = new CacheLayout(name, Object.hasOwn(stats.caches, name) ? stats.caches[name]?.settings : undefined)
    const retries = new Pipeline(context.convergenceTimeoutMs)
    const prefix = Buffer.from(options.prefix ?? '')
    return copy({ context, options, redis, client, cache: client.cache(name), layout, nodes, retries, prefix, tally })
  }
  const timeouts = { connectMs: context.requestTimeoutMs, silenceMs: context.convergenceTimeoutMs }
  // Hedged reads are off, because the replica that answers one may lack an acknowledged write.
  const findings = await RedisDatabase.with(address, timeouts, (redis) =>
    withClient(context, (client) => useBoth(redis, client), undefined, { hedgeAfterMs: 0, isUncounted: true }),
  )
  const ms = Math.round(performance.now() - startedAt)
  return { redis: redisUrlOf(address), cache: name, dryRun: options.dryRun === true, ...tally.counts, ...findings, ms }
}

/** Copies the keys. However that ends, it waits until every write has been checked, unless a second signal arrives. */
export async function copyKeys({ context, options, prefix, tally }: CopyRun, job: CopyJob): Promise<void> {
  const { direction, source, target } = job
  const newPrefix = options.newPrefix === undefined ? undefined : Buffer.from(options.newPrefix)
  const rename = (name: Buffer) => (newPrefix ? Buffer.concat([newPrefix, name.subarray(prefix.length)]) : name)
  const isDryRun = options.dryRun === true
  const copier = new Copier({ source, target, tally, rename, isDryRun })
  const outcome = (verb: string) =>
    `the ${direction} ${verb} after ${isDryRun ? 'reading' : 'copying'} ${plural(tally.counts.copied, 'key')}`
  const stop = new StopSignals(() => {
    const detail = `${outcome('was interrupted')}, and its last writes are unchecked`
    context.terminal.stderr.write(errorLine(new RingholdError('RINGHOLD_INCOMPLETE', { detail, advice: emptyFirst })))
    process.exit(exitCodes.failure)
  })
  void stop.received().then(() => copier.stop())
  const label = isDryRun ? 'Reading' : direction === 'import' ? 'Importing' : 'Exporting'
  try {
    await withProgress(context, { label, state: job.progress }, () =>
      job.feed(copier, stop.signal).finally(() => copier.stop()),
    )
    copier.throwIfFailed()
  } catch (error) {
    if (!(error instanceof RingholdError && (error.retryable || error.code === 'RINGHOLD_INCOMPLETE'))) throw error
    const detail = `${outcome('stopped')}: ${error.facts.detail ?? error.code}`
    const advice = error.retryable ? 'Check the fleet with `ringhold doctor`, and run the command again.' : error.advice
    throw new RingholdError('RINGHOLD_INCOMPLETE', { detail, advice: `${advice} ${emptyFirst}`, cause: error })
  } finally {
    stop.dispose()
  }
  if (!stop.signal.aborted) return
  const detail = `${outcome('was interrupted')}, and has checked all its writes`
  throw new RingholdError('RINGHOLD_INCOMPLETE', { detail, advice: 'Run the command again to copy the rest.' })
}

export function hasPrefix(name: Buffer, prefix: Buffer): boolean {
  return prefix.length === 0 || (name.length >= prefix.length && prefix.compare(name, 0, prefix.length) === 0)
}

const emptyFirst = 'If the application is running, empty the target first, because a deleted key may have survived.'

function cacheOf(database: number): string {
  const cache = databases[database]?.cache
  if (cache !== undefined) return cache
  const detail = `only the databases 0 to ${databases.length - 1} have a cache of their own; name one with --cache`
  throw new RingholdError('RINGHOLD_BAD_OPTION', { detail })
}

function unknownSettings(cache: string, cause: unknown): unknown {
  if (cause instanceof RingholdError && !cause.retryable) return cause
  const detail = `no node has reported the settings of the cache "${cache}", so nothing was copied`
  return new RingholdError('RINGHOLD_INCOMPLETE', { detail, cause })
}
