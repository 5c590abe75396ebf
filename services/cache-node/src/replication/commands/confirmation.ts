/**
 * The retries of writes to a large value count its copies without sending it. Each retry sends a query: a record with
 * the value's version and an empty patch. A replica that has this version or a later one confirms the query, as it
 * confirms any record that it already has. Any other replica reports that the patch has no base.
 *
 *      query ─┬─► stored
 *             └─► no base ─► the whole value for the first retry, and behind it a second query for each other retry
 *
 * The concurrent retries for one version of a key share a confirmation, so a replica gets the value at most once.
 */
import type { EntryHead } from '../../store/entry-head.ts'
import { type Change, type KeyLocation, nowhere } from '../../store/store.ts'
import type { ReplicationContext } from '../context.ts'

type EntryChange = Change & { type: 'entry' }

export class Confirmation {
  /** The stored entry, with an empty patch in the place of its value. */
  readonly query: EntryChange
  readonly valueBytes: number
  /** The number of retries that wait for replicas. */
  retries = 0
  readonly #context: ReplicationContext
  /** For each replica that has lacked the value, the retries that have sent it a second record. */
  readonly #repeated = new Map<string, WeakSet<object>>()

  constructor(context: ReplicationContext, { contentType, version, expiresAt, foundTags: tags, length }: EntryHead) {
    this.#context = context
    this.query = { type: 'entry', value: nowhere, contentType, version, expiresAt, tags }
    this.valueBytes = length
  }

  /** Returns what a retry sends next to a replica that lacks the value, or undefined if it has tried twice. */
  next(replica: string, retry: { readonly location: KeyLocation }): EntryChange | undefined {
    const repeated = this.#repeated.get(replica)
    if (repeated?.has(retry)) return undefined
    this.#repeated.set(replica, (repeated ?? new WeakSet()).add(retry))
    const { store, now } = this.#context
    // If a later write has replaced the value, the replica gets that write anyway, so a second query is enough.
    if (repeated !== undefined || store.version(retry.location, now) !== this.query.version) return this.query
    const stored = store.change(retry.location, now)
    return stored?.type === 'entry' ? stored : this.query
  }
}
