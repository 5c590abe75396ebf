/** Shows the Redis keys inside a group, which is the entry that holds all keys of one hash tag. */
import { isUtf8 } from 'node:buffer'
import { collectionJsonOf, collectionTypeOf } from '@ringhold/sdk/internal/protocol'
import { keyTypeOf } from '../fleet/key-type.ts'

export interface GroupedKey {
  readonly key: Text
  readonly type: string
  readonly ttlMs?: number
  /** A string, or the JSON form of a collection. */
  readonly value: unknown
}

/** Bytes in the form that the JSON of a collection uses. */
type Text = string | { readonly base64: string }

interface Entry {
  readonly value: Uint8Array
  readonly contentType: string
  readonly ttlMs?: number | undefined
}

/** Returns the keys of a group that have not expired, sorted by name, or undefined if the entry is not a valid group. */
export async function groupedKeysOf({ value, contentType, ttlMs }: Entry): Promise<GroupedKey[] | undefined> {
  if (keyTypeOf(contentType) !== 'group') return undefined
  // The import is lazy, because it would slow down the start of every command.
  const { StoredGroup } = await import('@ringhold/cache-node/internal/groups')
  // With a clock at 0, expiry times are TTLs.
  const group = new StoredGroup({ value, valueBytes: value.length, contentType, expiresAt: ttlMs }, 0)
  if (group.offsets.length === 0) return undefined
  const sorted = group.offsets.toSorted((one, other) => Buffer.compare(group.nameAt(one), group.nameAt(other)))
  return sorted.map((at) => {
    const member = group.entryAt(at)
    const type = collectionTypeOf(member.contentType)
    const json = type && collectionJsonOf(type, member.value)
    return {
      key: textOf(group.nameAt(at)),
      type: type?.name ?? 'string',
      ...(member.expiresAt !== undefined && { ttlMs: member.expiresAt }),
      value: json === undefined ? textOf(member.value) : JSON.parse(json),
    }
  })
}

/** Returns one line with the first keys of a group and their values. It is complete up to `chars` characters. */
export function groupPreviewOf(keys: readonly GroupedKey[], chars: number): string {
  const shown = (value: unknown) => (typeof value === 'string' ? value.slice(0, chars) : JSON.stringify(value))
  return keys
    .slice(0, chars)
    .map(({ key, value }) => `${shown(key)} = ${shown(value)}`)
    .join(', ')
}

function textOf(bytes: Uint8Array): Text {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  return isUtf8(buffer) ? buffer.toString() : { base64: buffer.toString('base64') }
}
