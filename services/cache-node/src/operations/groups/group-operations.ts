/**
 * The coordinator's half of the commands that the client's node composes, such as `SCAN` and a `RENAME` across entries
 * (see resp/commands/group-access.ts). Clients cannot send these operations.
 *
 *      group:count                       the number of members
 *      group:list                        (type u8 · name bytes u32 · name) …
 *      group:read   name                 the member as a hit frame, or null
 *      group:take   name                 the same, and deletes the member
 *      group:write  name condition [type TTL value]      stores or deletes a member; 0 if the condition fails
 *
 * A condition is empty, `absent`, or the version that the group must have. An empty TTL means none.
 */
import { FrameWriter } from '@ringhold/sdk/internal/protocol'
import type { Arguments, Command } from '../command.ts'
import type { KeyState } from '../key-state.ts'
import { hitFrameOf, takeAsHitFrame } from '../types/hit-frame.ts'
import { type Group, withMember } from './group.ts'
import { groupMemberBytes, memberTypes } from './stored-group.ts'

type Apply = NonNullable<Command['apply']>

export const memberOperations: readonly Command[] = [
  { ...operation('group:count', 2, ({ entry }) => (entry as Group).size), isPeek: true },
  { ...operation('group:list', 2, list), isPeek: true },
  operation('group:read', 2, onMember(read)),
  operation('group:take', 2, onMember(takeAsHitFrame)),
  operation('group:write', -3, write),
  // `MEMORY USAGE` reports the bytes that a member takes in its group.
  { ...operation('memory', 2, onMember(usage)), isPeek: true },
]

function operation(name: string, arity: number, apply: Apply): Command {
  return { name, arity, summary: '', apply }
}

function onMember(apply: Apply): Apply {
  return (state, call) => withMember(state, call.request.borrow(1), () => apply(state, call))
}

function list({ entry }: KeyState): Uint8Array {
  const { stored } = entry as Group
  const writer = new FrameWriter(0)
  for (const at of stored.offsets) {
    const name = stored.nameAt(at)
    writer.reserve(5 + name.length)
    writer.u8(stored.typeAt(at))
    writer.u32(name.length)
    writer.raw(name)
  }
  return writer.bytes
}

function read(state: KeyState): Uint8Array | null {
  state.read()
  return hitFrameOf(state)
}

function usage({ entry }: KeyState, { request }: Arguments): number | null {
  return entry === undefined ? null : groupMemberBytes(request.borrow(1), entry)
}

function write(state: KeyState, { request }: Arguments): number {
  const { version } = state.entry as Group
  const condition = request.text(2)
  return withMember(state, request.borrow(1), () => {
    const isAbsent = state.entry === undefined
    if (condition === 'absent' ? !isAbsent : condition !== '' && (isAbsent || Number(condition) !== version)) return 0
    state.delete()
    if (request.count === 3) return 1
    state.modify(request.view(5), 'overwrite', memberTypes[Number(request.text(3))])
    state.expire(request.lengthOf(4) === 0 ? undefined : Number(request.text(4)))
    return 1
  })
}
