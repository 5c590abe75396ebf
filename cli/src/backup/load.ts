/** Stores the entries of a verified backup file in a fleet. */

import type { Ringhold } from '@ringhold/sdk'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Context } from '../context.ts'
import { evictedBetween, statsOfRing } from '../fleet/ring-stats.ts'
import { type FleetAccess, withClient } from '../fleet/with-cache.ts'
import { messageOf } from '../output/advice.ts'
import { countText, durationText, plural, secondsText } from '../output/format.ts'
import { printable, withProgress } from '../output/terminal.ts'
import type { BackupEntry } from './backup-format.ts'
import { BackupReader } from './backup-reader.ts'
import { incomplete, Pipeline } from './pipeline.ts'
import { keepHeapSmall } from './tuning/small-heap.ts'

/** Maximum number of failures or warnings that a restore reports individually. Further ones are only counted. */
export const reportedMax = 20

export interface LoadOptions {
  readonly fleet: FleetAccess
  /** The caches to restore. Default: all. */
  readonly caches?: readonly string[] | undefined
  readonly overwrite?: boolean | undefined
  readonly signal?: AbortSignal | undefined
}

interface Counts {
  restored: number
  /** The number of entries that were skipped because they have expired. */
  expired: number
  /** The number of entries that were skipped because their key has a value. */
  existing: number
  failed: number
  /** The first entries that the nodes refused. */
  readonly failures: { cache: string; key: string; code: string; detail: string }[]
}

export interface Loaded extends Readonly<Counts> {
  readonly file: string
  /** The name of the fleet that was backed up. */
  readonly fleet: string
  readonly createdAt: string
  readonly ageMs: number
  /** The number of the file's entries in the selected caches. */
  readonly entries: number
  readonly ms: number
  readonly warnings: readonly string[]
}

/** Opens and verifies a backup file, and shows the progress. Close the result afterwards. */
export function openBackup(context: Context, file: string): Promise<BackupReader> {
  keepHeapSmall()
  let state: [number, number] = [0, 1]
  const onProgress = (bytes: number, fileBytes: number) => {
    state = [bytes, fileBytes]
  }
  return withProgress(context, { label: 'Verifying', state: () => state }, () =>
    BackupReader.open(file, { onProgress }),
  )
}

/**
 * Restores a backup. An entry that the nodes refuse, such as a value above its cache's size limit, is counted and
 * skipped. Rejects with RINGHOLD_INCOMPLETE if the fleet stays unavailable.
 */
export async function loadBackup(context: Context, backup: BackupReader, options: LoadOptions): Promise<Loaded> {
  const startedAt = performance.now()
  const { createdAt, fleet } = backup.header
  const ageMs = Date.now() - Date.parse(createdAt)
  const names = selectedCaches(backup, options.caches)
  const entries = [...names].reduce((sum, name) => sum + (backup.caches.get(name) ?? 0), 0)
  const counts: Counts = { restored: 0, expired: 0, existing: 0, failed: 0, failures: [] }
  const done = () => counts.restored + counts.expired + counts.existing + counts.failed
  const warnings: string[] = []
  if (ageMs < -1_000) warnings.push(`the backup is dated ${ageText(-ageMs)} ahead of this machine's clock`)
  const load = async (client: Ringhold) => {
    const before = await statsOfRing(client, options.fleet)
    const pipeline = new Pipeline(context.convergenceTimeoutMs)
    const store = storeWith(client, pipeline, counts, { ifAbsent: !options.overwrite })
    try {
      for await (const batch of backup.batches()) {
        for (const entry of batch) {
          if (!names.has(entry.cache)) continue
          if (pipeline.isBlocked) await pipeline.ready()
          pipeline.add(store(entry), entry.value.length)
        }
      }
      await pipeline.finish()
    } catch (error) {
      throw incomplete(
        error,
        `the restore stopped after ${countText(done())} of ${plural(entries, 'entry', 'entries')}`,
      )
    }
    const evicted = evictedBetween(before.nodes, (await statsOfRing(client, options.fleet)).nodes) ?? 0
    if (evicted > 0)
      warnings.push(`the nodes evicted ${plural(evicted, 'entry', 'entries')} meanwhile, because their memory is full`)
  }
  await withProgress(context, { label: 'Restoring', state: () => [done(), entries] }, () =>
    withClient(options.fleet, load, options.signal),
  )
  const ms = Math.round(performance.now() - startedAt)
  return { file: backup.path, fleet, createdAt, ageMs, entries, ...counts, ms, warnings }
}

export function loadedText(loaded: Loaded): string {
  const { fleet, createdAt, ageMs, entries, restored, expired, existing, failed, ms } = loaded
  return [
    `The backup of fleet ${JSON.stringify(fleet)} is ${ageText(ageMs)} old (${createdAt}).`,
    `Restored ${countText(restored)} of ${plural(entries, 'entry', 'entries')} in ${secondsText(ms)}: ${countText(expired)} expired, ${countText(existing)} already existed, ${countText(failed)} failed.`,
  ].join('\n')
}

/** Returns one line for each reported failure and warning. */
export function problemLines({
  failures,
  failed,
  warnings,
}: Pick<Loaded, 'failures' | 'failed' | 'warnings'>): string[] {
  const lines = failures.map(
    ({ cache, key, code, detail }) => `cache "${cache}", key ${printable(key)}: ${code}: ${detail}`,
  )
  if (failed > failures.length) lines.push(`and ${plural(failed - failures.length, 'more entry', 'more entries')}`)
  return [...lines, ...warnings.map((warning) => `warning: ${warning}`)]
}

/** Returns whether an error concerns only one entry, so that a restore can go on with the others. */
export function isRefusal(error: unknown): error is RingholdError {
  if (!(error instanceof RingholdError) || error.retryable) return false
  return error.code !== 'RINGHOLD_UNAUTHORIZED' && error.code !== 'RINGHOLD_CLOSED'
}

function storeWith(client: Ringhold, pipeline: Pipeline, counts: Counts, options: { ifAbsent: boolean }) {
  let target = client.cache('default')
  return async (entry: BackupEntry): Promise<void> => {
    if (target.name !== entry.cache) target = client.cache(entry.cache)
    const cache = target
    try {
      const result = await pipeline.retrying(() => cache.importEntry(entry.key, entry, options))
      counts[result === undefined ? 'expired' : result.stored ? 'restored' : 'existing']++
    } catch (error) {
      if (!isRefusal(error)) throw error
      if (++counts.failed > reportedMax) return
      counts.failures.push({ cache: entry.cache, key: entry.key, code: error.code, detail: messageOf(error) })
    }
  }
}

function selectedCaches({ caches, path }: BackupReader, wanted: readonly string[] | undefined): ReadonlySet<string> {
  const missing = wanted?.find((name) => !caches.has(name))
  if (missing === undefined) return new Set(wanted ?? caches.keys())
  const names = [...caches.keys()].sort().slice(0, reportedMax).join(', ') + (caches.size > reportedMax ? ', …' : '')
  const detail = `${JSON.stringify(path)} has no entries of the cache "${missing}"; its caches are: ${names || 'none'}`
  throw new RingholdError('RINGHOLD_BAD_OPTION', { detail })
}

/** Formats a duration in whole seconds. */
function ageText(ms: number): string {
  return durationText(Math.max(0, Math.round(ms / 1_000) * 1_000))
}
