/**
 * The dead members that are not expected back, and are therefore no longer reported as missing. For gossip and
 * replication such a member stays dead, because it may only be partitioned.
 *
 * A write-off marks one record, so it ends when the member returns or expires. Gossip carries the mark with the record,
 * so that it outlasts a rolling restart. Nodes of version 0.5.0 ignore it.
 */
import { compareMembers, isGone, type Member, type View } from '@ringhold/sdk/membership'
import { RingholdError } from '@ringhold/sdk/protocol'

export class WriteOffs {
  readonly #members: { readonly self: Member; readonly view: View }
  readonly #records = new WeakSet<Member>()
  /** Called after a member has been written off. */
  onAdded: (name: string) => void = () => {}

  constructor(members: { readonly self: Member; readonly view: View }) {
    this.#members = members
  }

  /** Returns whether a record of the member list is written off. */
  has(record: Member): boolean {
    return this.#records.has(record)
  }

  /** Writes off a member for an operator. Throws RINGHOLD_MEMBER_NOT_FOUND or RINGHOLD_MEMBER_NOT_DEAD. */
  forget(name: string): void {
    const record = this.#members.view.get(name)
    if (record === undefined)
      throw new RingholdError('RINGHOLD_MEMBER_NOT_FOUND', {
        detail: `no member is named ${JSON.stringify(name.slice(0, 64))}`,
      })
    if (!isGone(record.status))
      throw new RingholdError('RINGHOLD_MEMBER_NOT_DEAD', { detail: `${name} is ${record.status}` })
    this.add(record)
  }

  /** Writes off a dead member, unless the member list has another record of it. */
  add(record: Member): void {
    const known = this.#members.view.get(record.name)
    if (known?.status !== 'dead' || this.has(known) || compareMembers(known, record) !== 0) return
    this.#records.add(known)
    this.onAdded(known.name)
  }

  /** Writes off the dead members whose peer address this node now has. The costly `hasAllCopies` is called only then. */
  addReplaced(hasAllCopies: () => boolean): void {
    const { self, view } = this.#members
    // A node off the ring has replaced no member, and its empty share of the copies proves nothing.
    if (self.status !== 'alive') return
    for (const record of view.values()) {
      const isReplaced = record.status === 'dead' && record.urls.peer === self.urls.peer
      if (isReplaced && !this.has(record) && hasAllCopies()) this.add(record)
    }
  }
}
