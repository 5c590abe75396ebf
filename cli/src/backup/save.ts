/** Saves the entries of a running fleet to a backup file. read-fleet.ts says when a backup is complete. */
import type { Cache, ExportedEntry } from '@ringhold/sdk'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Context } from '../context.ts'
import { errorCodeOf } from '../exit-code.ts'
import type { FleetAccess } from '../fleet/with-cache.ts'
import { bytesText, plural, secondsText } from '../output/format.ts'
import { withProgress } from '../output/terminal.ts'
import { BackupWriter } from './backup-writer.ts'
import { failureOf, readFleet } from './read-fleet.ts'
import { keepHeapSmall } from './tuning/small-heap.ts'

/**
 * An entry is read once more if its read took longer than this. Its expiry is counted from the start of the read, so a
 * slow read would shorten its TTL in the backup.
 */
const slowReadMs = 1_000

export interface SaveOptions {
  readonly fleet: FleetAccess
  /** The caches to save. Default: all. */
  readonly caches?: readonly string[] | undefined
  readonly signal: AbortSignal
}

export interface Saved {
  readonly file: string
  readonly fleet: string
  readonly createdAt: string
  readonly entries: number
  /** The number of entries by cache name. */
  readonly caches: Readonly<Record<string, number>>
  /** The size of the file. */
  readonly bytes: number
  readonly ms: number
  readonly warnings: readonly string[]
}

/** Writes a backup. If it rejects, it leaves no new file, and an earlier file of that name is unchanged. */
export async function saveBackup(context: Context, file: string, options: SaveOptions): Promise<Saved> {
  keepHeapSmall()
  const writer = new BackupWriter(file)
  const startedAt = performance.now()
  try {
    const saved = await saveFleet(context, writer, options)
    writer.commit()
    return {
      file,
      ...saved,
      entries: writer.entries,
      bytes: writer.bytes,
      ms: Math.round(performance.now() - startedAt),
    }
  } catch (error) {
    if (options.signal.aborted)
      throw new RingholdError('RINGHOLD_INCOMPLETE', { detail: 'the backup was interrupted, and no file was written' })
    throw failureOf(error, {
      hasStarted: writer.bytes > 0 || errorCodeOf(error) === 'RINGHOLD_TIMEOUT',
      outcome: 'the backup failed, and no file was written',
    })
  } finally {
    writer.close()
  }
}

export function savedText({ file, entries, caches, bytes, ms }: Saved): string {
  const what = `${plural(entries, 'entry', 'entries')} from ${plural(Object.keys(caches).length, 'cache')}`
  return `Saved ${what} to ${JSON.stringify(file)} (${bytesText(bytes)}) in ${secondsText(ms)}.`
}

async function saveFleet(context: Context, writer: BackupWriter, { fleet: access, caches, signal }: SaveOptions) {
  const header = { fleet: '', createdAt: '' }
  const counts = new Map<string, number>()
  const named = caches && [...new Set(caches)].sort()
  let total = 0
  const warnings = await withProgress(context, { label: 'Saving', state: () => [writer.entries, total] }, () =>
    readFleet({
      access,
      caches: named,
      includesStale: true,
      retryMs: context.convergenceTimeoutMs,
      signal,
      onStart: ({ fleet, entries }) => {
        total = entries
        writer.begin(Object.assign(header, { fleet, createdAt: new Date().toISOString() }))
      },
      read: exportEntry,
      onEntry: (cache, key, entry) => {
        writer.add(cache, key, entry)
        counts.set(cache, (counts.get(cache) ?? 0) + 1)
      },
    }),
  )
  for (const name of named ?? []) if (!counts.has(name)) warnings.push(`the cache "${name}" has no entries`)
  return { ...header, caches: Object.fromEntries([...counts].sort(([a], [b]) => (a < b ? -1 : 1))), warnings }
}

async function exportEntry(cache: Cache, key: string): Promise<ExportedEntry | undefined> {
  const askedAt = performance.now()
  const entry = await cache.exportEntry(key)
  const isLate = entry?.expiresAt !== undefined && performance.now() - askedAt > slowReadMs
  return isLate ? cache.exportEntry(key) : entry
}
