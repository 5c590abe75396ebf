/** Copies a cache into a Redis database. read-fleet.ts says when the listing of the cache is complete. */
import { groupType, listedGroupOf, redisKeyOf } from '@ringhold/cache-node/internal/redis-keys'
import type { Cache, ExportedEntry } from '@ringhold/sdk'
import { readFleet } from '../backup/read-fleet.ts'
import { keptStartOf, reachesHash, shortenedStartIn, unmatchedPrefixWarning } from '../key-pattern.ts'
import { CacheSource, readingOf } from './cache-source.ts'
import type { Copier } from './copier.ts'
import { type CopyFindings, type CopyRun, copyKeys, hasPrefix } from './copy-run.ts'
import { storedGroupOf } from './group-editor.ts'
import { asBuffer, isContent } from './key-content.ts'
import { RedisTarget } from './redis-target.ts'

/** The number of a group's keys that are copied at once. */
const memberCopiesMax = 512

interface ListedEntry {
  readonly value: Uint8Array
  readonly entry: ExportedEntry
  readonly askedAt: number
}

export async function exportKeys(run: CopyRun): Promise<CopyFindings> {
  const { context, options, redis, cache, layout, retries, prefix, tally } = run
  const target = new RedisTarget(redis)
  if (!options.dryRun) await target.checkAccess()
  const evictionsBefore = await redis.evictions()
  const warnings: string[] = []
  let [listed, total, tagged] = [0, 0, 0]
  const isGroup = (key: string) => layout.groups && listedGroupOf(layout.cache, key) !== undefined

  const read = async (from: Cache, key: string): Promise<ListedEntry | undefined> => {
    listed++
    if (!isGroup(key) && !mayHavePrefix(key, prefix)) return undefined
    const askedAt = Date.now()
    const entry = await from.exportEntry(key)
    return entry && { value: entry.value, entry, askedAt }
  }

  const copyEntry = (copier: Copier, key: string, { entry, askedAt }: ListedEntry): Promise<void> | void => {
    if (isGroup(key) && entry.contentType === groupType) return copyGroup(copier, entry, prefix)
    const name = asBuffer(redisKeyOf(key))
    if (!mayHavePrefix(key, prefix)) return
    const reading = readingOf(entry, askedAt)
    if (!isContent(reading)) return tally.leaveOut(name, reading.leftOut)
    if (shortenedStartIn(key) !== undefined) return tally.leaveOut(name, 'shortened-key')
    if (entry.tags?.length) tagged++
    return copier.copy(name, layout.groupOf(name) === undefined ? reading : undefined)
  }

  const feed = async (copier: Copier, signal: AbortSignal) => {
    const reading = readFleet({
      access: context,
      caches: [layout.cache],
      prefix: layout.groups ? undefined : storedPrefixOf(options.prefix),
      includesStale: true,
      retryMs: context.convergenceTimeoutMs,
      signal,
      onStart: ({ entries }) => {
        total = entries
      },
      read,
      onEntry: (_cache, key, entry) => copyEntry(copier, key, entry),
    })
    try {
      warnings.push(...(await reading))
    } catch (error) {
      // The signal ends the listing with an error.
      if (!signal.aborted) throw error
    }
  }
  const source = new CacheSource(cache, layout, retries)
  await copyKeys(run, { direction: 'export', source, target, progress: () => [listed, total], feed })
  if (tally.keys === 0) context.warn(unmatchedPrefixWarning(options.prefix))
  const evicted = options.dryRun ? 0 : (await redis.evictions()) - evictionsBefore
  return { evicted: evicted >= 0 ? evicted : null, tagged, warnings }
}

async function copyGroup(copier: Copier, entry: ExportedEntry, prefix: Buffer): Promise<void> {
  const group = storedGroupOf(entry, Date.now())
  const names = group.offsets.map((at) => asBuffer(group.nameAt(at))).filter((name) => hasPrefix(name, prefix))
  for (let at = 0; at < names.length; at += memberCopiesMax)
    await Promise.all(names.slice(at, at + memberCopiesMax).map((name) => copier.copy(name)))
}

/** Returns whether the Redis key of a stored key starts with a prefix. A shortened key does if its start allows that. */
function mayHavePrefix(key: string, prefix: Buffer): boolean {
  if (prefix.length === 0) return true
  const start = shortenedStartIn(key)
  const name = asBuffer(redisKeyOf(start ?? key))
  return hasPrefix(name, prefix) || (start !== undefined && hasPrefix(prefix, name))
}

/** Returns the part of a prefix by which nodes can filter. A binary key stores only its ASCII characters unchanged. */
function storedPrefixOf(prefix = ''): string | undefined {
  const start = keptStartOf(prefix.replace(/\P{ASCII}.*/su, ''))
  return start === '' || reachesHash(start) ? undefined : start
}
