/** Writes Redis keys to a cache, as the Redis port would store them. */
import { contentTypeOf, groupMemberBytes } from '@ringhold/cache-node/internal/redis-keys'
import type { Cache } from '@ringhold/sdk'
import { collectionTypeOf, collectionTypes, type Version } from '@ringhold/sdk/internal/protocol'
import type { Pipeline } from '../backup/pipeline.ts'
import type { CacheLayout } from './cache-layout.ts'
import { type CopyTarget, copyAttemptsMax, keptChanging, type OwnWrite, type WriteOutcome } from './copier.ts'
import { GroupEditor, groupSizeError, hasUnknownOutcome } from './group-editor.ts'
import { isSameValue, type KeyValue, parsedJsonOf } from './key-content.ts'

const jsonType = 'application/json'
/** The number of groups whose size a dry run adds up. A scan meets a group with many keys early. */
const measuredGroupsMax = 100_000

export interface CacheTargetOptions {
  readonly cache: Cache
  readonly layout: CacheLayout
  readonly retries: Pipeline
  /** Whether a string that is JSON gets the content type with which the SDK parses it. */
  readonly marksJson: boolean
}

export class CacheTarget implements CopyTarget {
  readonly #options: CacheTargetOptions
  readonly #groups: GroupEditor
  readonly #groupSizes = new Map<string, { keys: number; bytes: number }>()

  constructor(options: CacheTargetOptions) {
    this.#options = options
    this.#groups = new GroupEditor(options.cache, options.layout, options.retries)
  }

  check(name: Buffer, { value }: KeyValue): void {
    const { layout } = this.#options
    layout.checkSize(value.length)
    const group = layout.groupOf(name)
    if (group === undefined) return
    const before = this.#groupSizes.get(group)
    const bytes = (before?.bytes ?? 0) + groupMemberBytes(name, { valueBytes: value.length })
    const size = { keys: (before?.keys ?? 0) + 1, bytes }
    const error = groupSizeError(layout, size)
    if (error) throw error
    if (before || this.#groupSizes.size < measuredGroupsMax) this.#groupSizes.set(group, size)
  }

  async add(name: Buffer, value: KeyValue, expiresAt: number | undefined): Promise<WriteOutcome> {
    const { cache, layout, retries } = this.#options
    layout.checkSize(value.value.length)
    const group = layout.groupOf(name)
    if (group !== undefined) return this.#groups.add(group, name, value, expiresAt)
    const key = layout.keyOf(name)
    const entry = { value: value.value, contentType: this.#contentTypeOf(value), expiresAt }
    let mayBeWritten = false
    const noteFailure = (error: unknown) => {
      mayBeWritten ||= hasUnknownOutcome(error)
      throw error
    }
    const result = await retries.retrying(() => cache.importEntry(key, entry, ifAbsent).catch(noteFailure))
    if (result?.stored) return this.#writeOf(key, value, result.version)
    if (result === undefined && !mayBeWritten) return 'gone'
    const found = await this.#find(key, value)
    if (found === undefined) return 'again'
    // The SDK reads JSON and text with the same bytes as different values.
    if (!found.hasValue || (found.contentType === jsonType) !== (entry.contentType === jsonType)) return 'kept'
    return mayBeWritten ? this.#writeOf(key, value, found.version) : 'identical'
  }

  #contentTypeOf({ type, value }: KeyValue): string {
    if (type !== 'string') return collectionTypes[type].contentType
    return this.#options.marksJson && parsedJsonOf(value) !== undefined ? jsonType : contentTypeOf(value)
  }

  #writeOf(key: string, value: KeyValue, version: Version): OwnWrite {
    return { remove: (evenIfTouched) => this.#remove(key, value, version, evenIfTouched) }
  }

  async #remove(key: string, value: KeyValue, version: Version, evenIfTouched: boolean): Promise<void> {
    const { cache, retries } = this.#options
    for (let attempt = 0, ifVersion = version; attempt < copyAttemptsMax; attempt++) {
      if ((await retries.retrying(() => cache.delete(key, { ifVersion }))) || !evenIfTouched) return
      // A touch gives the entry a new version, although it still has the outdated value.
      const found = await this.#find(key, value)
      if (!found?.hasValue) return
      ifVersion = found.version
    }
    throw keptChanging('the key has changed in Redis, but its outdated copy is touched too often to be removed')
  }

  async #find(key: string, value: KeyValue) {
    const { cache, retries } = this.#options
    const entry = await retries.retrying(() => cache.getBytes(key))
    if (entry === undefined) return undefined
    const type = collectionTypeOf(entry.contentType)?.name ?? 'string'
    const { version, contentType } = entry
    return { version, contentType, hasValue: isSameValue(value, { type, value: entry.value }) }
  }
}

const ifAbsent = { ifAbsent: true }
