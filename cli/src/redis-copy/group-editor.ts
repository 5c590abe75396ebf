/**
 * Adds keys to groups and removes them, with conditional writes of the whole entry. The edits that wait for one group
 * share a write.
 *
 * The TTLs of a group's keys count back from the entry's expiry. A write therefore keeps that expiry where it can,
 * because setting it again shifts them all by the latency of the write.
 */
import { groupMemberBytes, groupType, memberTypes, StoredGroup } from '@ringhold/cache-node/internal/redis-keys'
import type { Cache, ExportedEntry } from '@ringhold/sdk'
import {
  collectionTypeOf,
  collectionTypes,
  hashFieldsMax,
  keepExpiryVersion,
  RingholdError,
} from '@ringhold/sdk/internal/protocol'
import type { Pipeline } from '../backup/pipeline.ts'
import { countText } from '../output/format.ts'
import type { CacheLayout } from './cache-layout.ts'
import { copyAttemptsMax, keptChanging, ttlMarginMs, type WriteOutcome } from './copier.ts'
import { asBuffer, isSameValue, type KeyValue } from './key-content.ts'
import { Batcher, Semaphore } from './scheduling.ts'

/** The number of groups that are in memory at once. */
export const openGroupsMax = 32

interface Edit {
  readonly action: 'add' | 'remove'
  readonly name: Buffer
  readonly value: KeyValue
  readonly expiresAt?: number | undefined
  /** Whether a write with an unknown outcome has included this edit. */
  mayBeWritten?: boolean
}

type EditResult = 'done' | Extract<WriteOutcome, string> | RingholdError

export class GroupEditor {
  readonly #cache: Cache
  readonly #layout: CacheLayout
  readonly #retries: Pipeline
  readonly #open = new Semaphore(openGroupsMax)
  readonly #edits = new Batcher((key: string, edits: Edit[]) => this.#open.run(() => this.#apply(key, edits)))

  constructor(cache: Cache, layout: CacheLayout, retries: Pipeline) {
    this.#cache = cache
    this.#layout = layout
    this.#retries = retries
  }

  /** Adds a key to a group unless the group has it. A key has no version, so its write is recognized by its value. */
  async add(key: string, name: Buffer, value: KeyValue, expiresAt: number | undefined): Promise<WriteOutcome> {
    const result = await this.#edits.add(key, { action: 'add', name, value, expiresAt })
    if (result instanceof RingholdError) throw result
    if (result !== 'done') return result
    return { remove: async () => void (await this.#edits.add(key, { action: 'remove', name, value })) }
  }

  async #apply(key: string, edits: readonly Edit[]): Promise<EditResult[]> {
    // Giving up on a removal would leave an outdated key, so a busy group gets many more attempts than a key.
    for (let attempt = 0; attempt < copyAttemptsMax ** 2; attempt++) {
      const results = await this.#retries.retrying(() => this.#tryApply(key, edits))
      if (results !== undefined) return results
    }
    throw keptChanging('the keys of its hash tag keep changing in Ringhold, and its copy may be missing or outdated')
  }

  /** Returns undefined if another client has changed the group meanwhile. */
  async #tryApply(key: string, edits: readonly Edit[]): Promise<EditResult[] | undefined> {
    const now = Date.now()
    const entry = await this.#cache.getBytes(key)
    const oldExpiry = entry?.ttlMs === undefined ? undefined : now + entry.ttlMs
    if (entry !== undefined && entry.contentType !== groupType) return edits.map(() => 'kept')
    const group = storedGroupOf(entry && { ...entry, expiresAt: oldExpiry }, now)
    const { results, removed, added, size } = this.#plan(group, edits, now)
    if (removed.size + added.length === 0) return results
    if (entry !== undefined && size.keys === 0)
      return (await this.#cache.delete(key, { ifVersion: entry.version })) ? results : undefined

    const { value, expiresAt } = group.rewrite(removed, added, size.bytes)
    const isKept = expiresAt !== undefined && expiresAt === oldExpiry
    const shiftsOthers = !isKept && expiresAt !== undefined && oldExpiry !== undefined
    const next = { value: value as Uint8Array, contentType: groupType, expiresAt }
    if (shiftsOthers) next.expiresAt = expiresAt - ttlMarginMs
    const ifVersion = entry && (isKept ? [entry.version, keepExpiryVersion] : entry.version)
    const sentAt = Date.now()
    let isStored = false
    try {
      isStored =
        (await this.#cache.importEntry(key, next, ifVersion ? { ifVersion } : { ifAbsent: true }))?.stored ?? false
      if (isStored && shiftsOthers) await this.#shorten(key, Date.now() - sentAt - ttlMarginMs)
      return isStored ? results : undefined
    } catch (error) {
      if (isStored || hasUnknownOutcome(error))
        for (const [at, edit] of edits.entries()) edit.mayBeWritten ||= results[at] === 'done'
      throw error
    }
  }

  #plan(group: StoredGroup, edits: readonly Edit[], now: number) {
    const offsets = offsetsByName(group)
    const removed = new Map<number, undefined>()
    const added: Parameters<StoredGroup['rewrite']>[1][number][] = []
    const edited = new Set<string>()
    let size = { keys: group.offsets.length, bytes: group.liveBytes }
    const results = edits.map(({ action, name, value, expiresAt, mayBeWritten }): EditResult => {
      const id = name.toString('latin1')
      const at = offsets.get(id)
      const hasValue = at !== undefined && isSameValue(value, memberValueOf(group, at))
      const valueBytes = value.value.length
      const bytes = groupMemberBytes(name, { valueBytes })
      // A scan can return a key twice.
      if (edited.has(id)) return 'again'
      if (action === 'remove') {
        if (!hasValue) return 'kept'
        removed.set(at, undefined)
        size = { keys: size.keys - 1, bytes: size.bytes - bytes }
      } else {
        if (at !== undefined) return hasValue ? (mayBeWritten ? 'done' : 'identical') : 'kept'
        if (expiresAt !== undefined && expiresAt <= now) return 'gone'
        const grown = { keys: size.keys + 1, bytes: size.bytes + bytes }
        const error = groupSizeError(this.#layout, grown)
        if (error) return error
        const contentType =
          value.type === 'string' ? (memberTypes[0] as string) : collectionTypes[value.type].contentType
        added.push({ name, entry: { value: value.value, valueBytes, contentType, expiresAt } })
        size = grown
      }
      edited.add(id)
      return 'done'
    })
    return { results, removed, added, size }
  }

  /** Takes back the time by which a slow write may have lengthened the TTLs of a group's keys. */
  async #shorten(key: string, lateMs: number): Promise<void> {
    const cache = this.#cache
    const tryShorten = async (ms: number): Promise<number> => {
      const askedAt = Date.now()
      const entry = await cache.getBytes(key)
      if (entry?.ttlMs === undefined) return 0
      const sentAt = Date.now()
      const ttlMs = Math.max(1, askedAt + entry.ttlMs - ms - ttlMarginMs - sentAt)
      const { stored } =
        (await cache.importEntry(key, { ...entry, expiresAt: sentAt + ttlMs }, { ifVersion: entry.version })) ?? {}
      return stored ? Date.now() - sentAt - ttlMarginMs : ms
    }
    for (let attempt = 0, ms = lateMs; ms > 0 && attempt < copyAttemptsMax; attempt++)
      ms = await this.#retries.retrying(() => tryShorten(ms))
  }
}

/** Returns whether a write that has failed with this error may have been executed. */
export function hasUnknownOutcome(error: unknown): boolean {
  return !(error instanceof RingholdError && error.executed === 'no')
}

export function storedGroupOf(entry: ExportedEntry | undefined, now: number): StoredGroup {
  if (entry === undefined) return new StoredGroup(undefined, now)
  const { value, contentType, expiresAt } = entry
  return new StoredGroup({ value, valueBytes: value.length, contentType, expiresAt }, now, { keepsExpiry: true })
}

/** Returns the offsets of a group's keys by their names, as Latin-1. */
export function offsetsByName(group: StoredGroup): Map<string, number> {
  return new Map(group.offsets.map((at) => [asBuffer(group.nameAt(at)).toString('latin1'), at]))
}

export function memberValueOf(group: StoredGroup, at: number): KeyValue {
  const { contentType, value } = group.entryAt(at)
  return { type: collectionTypeOf(contentType)?.name ?? 'string', value }
}

/** Returns the error for a key with which its group would exceed a limit, or undefined if the group fits. */
export function groupSizeError(
  { valueBytesMax }: CacheLayout,
  { keys, bytes }: { readonly keys: number; readonly bytes: number },
): RingholdError | undefined {
  if (keys <= hashFieldsMax && bytes <= valueBytesMax) return undefined
  const limit = keys > hashFieldsMax ? `${countText(hashFieldsMax)} keys` : `${countText(valueBytesMax)} bytes`
  return new RingholdError('RINGHOLD_VALUE_TOO_LARGE', {
    detail: `the keys of its hash tag exceed the limit of ${limit} for one group`,
    advice: 'Import them into a cache that does not group keys.',
  })
}
