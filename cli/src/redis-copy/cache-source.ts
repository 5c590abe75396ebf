/** Reads the entries of a cache as Redis keys, and recognizes those that a Redis client would misread. */
import { groupType } from '@ringhold/cache-node/internal/redis-keys'
import { type Cache, type ExportedEntry, typedJson } from '@ringhold/sdk'
import {
  bucketType,
  collectionTypeOf,
  lockType,
  missingType,
  staleMsOf,
  unmarkedType,
} from '@ringhold/sdk/internal/protocol'
import type { Pipeline } from '../backup/pipeline.ts'
import type { CacheLayout } from './cache-layout.ts'
import type { CopySource, Reading } from './copier.ts'
import { memberValueOf, offsetsByName, openGroupsMax, storedGroupOf } from './group-editor.ts'
import type { KeyContent, LeftOut } from './key-content.ts'
import { Batcher, Semaphore } from './scheduling.ts'

/** The reasons to leave an entry out, by its content type. */
const misreadTypes = new Map([
  [missingType, 'cached-miss'],
  [lockType, 'lock'],
  [bucketType, 'limiter'],
  [typedJson.contentType, 'type-tags'],
  [groupType, 'group'],
])

export class CacheSource implements CopySource {
  readonly #cache: Cache
  readonly #layout: CacheLayout
  readonly #retries: Pipeline
  readonly #open = new Semaphore(openGroupsMax)
  readonly #members = new Batcher((key: string, names: Buffer[]) => this.#open.run(() => this.#readMembers(key, names)))

  constructor(cache: Cache, layout: CacheLayout, retries: Pipeline) {
    this.#cache = cache
    this.#layout = layout
    this.#retries = retries
  }

  /** A key in a group takes precedence over an entry that the SDK has stored under the same name. */
  async read(name: Buffer): Promise<Reading> {
    const group = this.#layout.groupOf(name)
    const member = group === undefined ? undefined : await this.#members.add(group, name)
    if (member !== undefined) return member
    const askedAt = Date.now()
    const entry = await this.#export(this.#layout.keyOf(name))
    return entry && readingOf(entry, askedAt)
  }

  #export(key: string): Promise<ExportedEntry | undefined> {
    return this.#retries.retrying(() => this.#cache.exportEntry(key))
  }

  async #readMembers(key: string, names: readonly Buffer[]): Promise<(KeyContent | undefined)[]> {
    const askedAt = Date.now()
    const group = storedGroupOf(await this.#export(key), askedAt)
    const readMs = Date.now() - askedAt
    const offsets = offsetsByName(group)
    return names.map((name) => {
      const at = offsets.get(name.toString('latin1'))
      if (at === undefined) return undefined
      const { type, value } = memberValueOf(group, at)
      // The copy lets go of the rest of the group.
      return { type, value: Buffer.from(value), expiresAt: group.entryAt(at).expiresAt, readMs }
    })
  }
}

/** Returns the Redis key for an entry whose read began at `askedAt`. Its TTL ends when its value becomes stale. */
export function readingOf({ value, contentType, expiresAt }: ExportedEntry, askedAt: number): KeyContent | LeftOut {
  const now = Date.now()
  const freshUntil = expiresAt === undefined ? undefined : expiresAt - (staleMsOf(contentType) ?? 0)
  if (freshUntil !== expiresAt && (freshUntil as number) <= now) return { leftOut: 'stale' }
  const leftOut = misreadTypes.get(unmarkedType(contentType))
  if (leftOut !== undefined) return { leftOut }
  return { type: collectionTypeOf(contentType)?.name ?? 'string', value, expiresAt: freshUntil, readMs: now - askedAt }
}
