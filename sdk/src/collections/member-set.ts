/** The handle of a set. */

import type { CacheContext } from '../cache-context.ts'
import { type CallOptions, noOptions } from '../call-options.ts'
import {
  type ChangeOptions,
  type ChangeResult,
  Collection,
  type CollectionOptions,
  namesOf,
  unchanged,
} from './collection.ts'
import { sendRead } from './send.ts'

/**
 * A key with distinct strings, which Redis clients see as a set. Each call is one atomic step at the key's coordinator.
 * A missing key reads as empty, and a key of another type rejects with RINGHOLD_NOT_A_SET.
 */
export class MemberSet {
  readonly #collection: Collection

  /** @internal Use `cache.memberSet(key)`. */
  constructor(context: CacheContext, key: unknown, defaults: CollectionOptions = noOptions) {
    this.#collection = new Collection(context, key, defaults)
  }

  /** Returns whether the set has a member. */
  async has(member: string, options: CallOptions = noOptions): Promise<boolean> {
    return await this.#collection.send('memberSet.has', () =>
      sendRead(this.#collection.call(options), { type: 'memberSet.has', name: member }, unchanged, false),
    )
  }

  /** Returns all members, in the order of their bytes. */
  async getAll(options: CallOptions = noOptions): Promise<Set<string>> {
    return await this.#collection.send('memberSet.getAll', () =>
      sendRead(this.#collection.call(options), { type: 'memberSet.getAll' }, unchanged, new Set<string>()),
    )
  }

  /** Returns the number of members. */
  async count(options: CallOptions = noOptions): Promise<number> {
    return await this.#collection.send('memberSet.count', () =>
      sendRead(this.#collection.call(options), { type: 'memberSet.count' }, unchanged, 0),
    )
  }

  /** Adds one member or several. `added` counts the new ones. */
  async add(
    members: string | Iterable<string>,
    options: ChangeOptions = noOptions,
  ): Promise<ChangeResult<{ readonly added: number }>> {
    return await this.#collection.send('memberSet.add', () =>
      this.#collection.change('memberSet.add', { names: namesOf(members, 'the members') }, options),
    )
  }

  /** Removes one member or several, and deletes the key with the last one. `removed` counts those that existed. */
  async remove(
    members: string | Iterable<string>,
    options: ChangeOptions = noOptions,
  ): Promise<ChangeResult<{ readonly removed: number }>> {
    return await this.#collection.send('memberSet.remove', () =>
      this.#collection.change('memberSet.remove', { names: namesOf(members, 'the members') }, options),
    )
  }
}
