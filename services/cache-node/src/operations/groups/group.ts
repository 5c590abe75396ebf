/**
 * A group while an operation runs on it: the stored members, and the writes so far. It takes the place of the entry in
 * the operation's `KeyState`. A write returns a new group, so a failed command or script is undone like on any key.
 */
import { hashFieldsMax, RingholdError, type Version } from '@ringhold/sdk/internal/protocol'
import type { OperationEntry } from '../../replication/commands/operation.ts'
import { Patch } from '../../replication/patch.ts'
import type { KeyState } from '../key-state.ts'
import { scriptWorkMax } from '../lua/limits.ts'
import { groupType } from '../types/values.ts'
import { CommandError, oversizedWrite } from '../wire/errors.ts'
import { groupMemberBytes, isName, type NewMember, type Rewritten, StoredGroup } from './stored-group.ts'

/** The estimated CPU cost of opening a member, and of passing one earlier write, in nanoseconds. */
const openWork = 500
const writeWork = 10
const tooSlow = new CommandError('ERR the command takes too long on this group of keys; name fewer keys')

/** The state of one name. */
interface Slot {
  readonly name: Uint8Array
  /** The offset of the stored member of this name, or else a negative number that is unique to the name. */
  readonly id: number
  readonly entry: KeyState['entry']
}

/** A list of writes, starting with the newest. */
interface Write extends Slot {
  readonly before: Write | undefined
  readonly count: number
}

type GroupSize = Pick<Group, 'size' | 'valueBytes'>

export class Group implements OperationEntry {
  readonly contentType = groupType
  readonly stored: StoredGroup
  /** The version of the stored entry, or 0 if there is none. */
  readonly version: Version
  readonly size: number
  readonly valueBytes: number
  readonly effect: 'update' | 'overwrite'
  readonly #writes: Write | undefined
  #rewritten: Rewritten | undefined

  static open(entry: OperationEntry | undefined, now: number): Group {
    const stored = new StoredGroup(entry, now)
    const { offsets, liveBytes } = stored
    const version = entry?.version ?? 0
    return new Group({ stored, version, size: offsets.length, valueBytes: liveBytes, effect: 'update' }, undefined)
  }

  private constructor(fields: Pick<Group, 'stored' | 'version' | 'size' | 'valueBytes' | 'effect'>, writes?: Write) {
    this.stored = fields.stored
    this.version = fields.version
    this.size = fields.size
    this.valueBytes = fields.valueBytes
    this.effect = fields.effect
    this.#writes = writes
  }

  get value(): Uint8Array {
    const { value } = this.#rewrite()
    return value instanceof Patch ? value.value : value
  }

  get patch(): Patch | undefined {
    const { value } = this.#rewrite()
    return value instanceof Patch ? value : undefined
  }

  get expiresAt(): number | undefined {
    return this.#rewrite().expiresAt
  }

  slotOf(name: Uint8Array, state: KeyState): Slot {
    const count = this.#writes?.count ?? 0
    state.work += openWork + name.length + writeWork * count
    for (let write = this.#writes; write !== undefined; write = write.before) if (isName(name, write.name)) return write
    const at = this.stored.find(name, state)
    return { name, id: at ?? -1 - count, entry: at === undefined ? undefined : this.stored.entryAt(at) }
  }

  /** Returns the members and bytes that the group would have if a slot had another entry, or none. */
  sizeWith({ name, entry: old }: Slot, entry: Pick<OperationEntry, 'valueBytes'> | undefined): GroupSize {
    return {
      size: this.size + Number(entry !== undefined) - Number(old !== undefined),
      valueBytes: this.valueBytes + groupMemberBytes(name, entry) - groupMemberBytes(name, old),
    }
  }

  /** Returns the group in which a slot has another entry, or none. */
  with(slot: Slot, entry: KeyState['entry']): Group {
    const { name, id } = slot
    const before = this.#writes
    const { size, valueBytes } = this.sizeWith(slot, entry)
    const fields = {
      stored: this.stored,
      version: this.version,
      size,
      valueBytes,
      effect: entry?.effect === 'overwrite' ? 'overwrite' : this.effect,
    }
    return new Group(fields, { name, id, entry, before, count: (before?.count ?? 0) + 1 })
  }

  #rewrite(): Rewritten {
    if (this.#rewritten !== undefined) return this.#rewritten
    const changed = new Map<number, OperationEntry | undefined>()
    const addedIds = new Set<number>()
    const added: NewMember[] = []
    for (let write = this.#writes; write !== undefined; write = write.before) {
      const { id, entry } = write
      if (changed.has(id) || addedIds.has(id)) continue
      if (id >= 0) changed.set(id, entry)
      else addedIds.add(id)
      if (id < 0 && entry !== undefined) added.push(write as NewMember)
    }
    this.#rewritten = this.stored.rewrite(changed, added, this.valueBytes)
    return this.#rewritten
  }
}

/** Returns the entry to store after an operation. A group is deleted with its last member. */
export function unlessEmptyGroup(entry: OperationEntry | undefined): OperationEntry | undefined {
  return entry instanceof Group && entry.size === 0 ? undefined : entry
}

/**
 * Throws if a command has changed the TTL of a group's own entry, which a database that does not group shows as a key. The
 * TTLs of the members count back from it, so a change would shift them or delete the members.
 */
export function checkGroupTtl(before: OperationEntry | undefined, state: KeyState): void {
  if (before?.contentType !== groupType || state.entry?.contentType !== groupType) return
  if (before.expiresAt === state.entry.expiresAt || !new StoredGroup(before, Number.NEGATIVE_INFINITY).hasTtls(state))
    return
  throw new CommandError(
    'ERR this entry holds a group of keys with TTLs of their own; select a database that groups by its number, such as 16, and change the TTL of each key',
  )
}

/**
 * Runs `use` while `state` holds one member of its group, as if that were an ordinary key. If it throws, the caller must
 * restore the state's entry, as after any command.
 */
export function withMember<Result>(state: KeyState, name: Uint8Array, use: () => Result): Result {
  // An operation starts no command beyond `scriptWorkMax`, so every command may use at least that much.
  if (state.work > 2 * scriptWorkMax) throw tooSlow
  const group = state.entry as Group
  const slot = group.slotOf(name, state)
  state.entry = slot.entry
  state.checkGroupGrowth = (valueBytes) => checkLimits(group.sizeWith(slot, { valueBytes }), state)
  const missesBefore = state.misses
  const result = use()
  for (let miss = missesBefore; miss < state.misses; miss++) {
    state.missedMembers ??= []
    // A script reuses the memory of its arguments.
    state.missedMembers[miss] = new Uint8Array(name)
  }
  const isChanged = state.entry !== slot.entry
  const next = isChanged ? group.with(slot, state.entry) : group
  if (next.valueBytes > group.valueBytes) checkLimits(next, state)
  if (isChanged) state.fullness = Math.max(next.size / hashFieldsMax, next.valueBytes / state.settings.valueBytesMax)
  state.entry = next
  return result
}

function checkLimits({ size, valueBytes }: GroupSize, { settings }: KeyState): void {
  if (size > hashFieldsMax)
    throw new CommandError(
      `ERR RINGHOLD_VALUE_TOO_LARGE: ${size} keys would have one hash tag, but the limit is ${hashFieldsMax}; use more tags`,
      oversizedWrite,
    )
  if (valueBytes <= settings.valueBytesMax) return
  const detail = `the keys of this hash tag would have ${valueBytes} bytes together, but the limit of cache "${settings.cache}" is ${settings.valueBytesMax} bytes`
  throw new RingholdError('RINGHOLD_VALUE_TOO_LARGE', { detail })
}
