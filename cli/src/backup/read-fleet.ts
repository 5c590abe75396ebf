/**
 * Reads the entries of a running fleet for a backup or a dump. Either every key that existed throughout is read exactly
 * once, or the read fails. It is not a snapshot of one moment: a key that changes meanwhile is read in one of its states.
 *
 *      fleet settled ─► list and read a range of ring tokens ─► same fleet? ─► next range
 *            ▲                                                      │ no
 *            └──────── the same range, without the keys found ◄─────┘
 *
 * While nodes start or stop, a node can take a ring token for empty although its entries still exist elsewhere. A range
 * therefore counts only if the members were the same before and after it was read.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Cache, Ringhold } from '@ringhold/sdk'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { failureReasonOf } from '../fleet/node-api.ts'
import { isMisdirected, isSameFleet } from '../fleet/target.ts'
import { type FleetAccess, withClient } from '../fleet/with-cache.ts'
import { FleetWatch, type SettledFleet } from './fleet-watch.ts'
import { type KeySelection, keysIn, type TokenRange } from './key-listing.ts'
import { incomplete, Pipeline } from './pipeline.ts'

/**
 * The fleet is read one range of ring tokens at a time. This is the approximate number of keys in such a range, all of
 * which are kept in memory.
 */
const rangeKeys = 50_000
/**
 * The assumed size of a value until the first replies have arrived. It is high so that only a few reads start before
 * the real sizes are known.
 */
const firstGuessBytes = 1_048_576
const rereadDelayMs = 100

export interface ReadOptions<Entry> extends KeySelection {
  readonly access: FleetAccess
  /** How long the fleet may stay unavailable. */
  readonly retryMs: number
  readonly signal?: AbortSignal | undefined
  /** Called before the first read, with the fleet's name and the approximate number of entries in the caches. */
  readonly onStart: (start: { readonly fleet: string; readonly entries: number }) => void
  /** Reads one entry. It is called again if it fails for a temporary reason. */
  readonly read: (cache: Cache, key: string) => Promise<Entry | undefined>
  /** Called once for each entry. Reading slows down while the returned promises are pending. */
  readonly onEntry: (cache: string, key: string, entry: Entry) => Promise<void> | void
}

type Value = { readonly value: Uint8Array }

/**
 * Reads all selected entries, and returns warnings for the user. Rejects with RINGHOLD_INCOMPLETE if entries may be missing.
 */
export async function readFleet<Entry extends Value>(options: ReadOptions<Entry>): Promise<string[]> {
  const { access, signal } = options
  const watch = new FleetWatch(access, performance.now())
  const close = () => watch.close()
  signal?.addEventListener('abort', close)
  try {
    const read = (client: Ringhold) => Promise.race([new FleetReader(client, watch, options).readAll(), watch.run()])
    // Turn hedged reads off, because the replica that answers one may not have received an acknowledged write yet.
    return await withClient(access, read, signal, { hedgeAfterMs: 0, isUncounted: true })
  } finally {
    signal?.removeEventListener('abort', close)
    close()
  }
}

/** Returns the error to report for a failed read. `outcome` says what the failure means for the command. */
export function failureOf(error: unknown, { hasStarted, outcome }: { hasStarted: boolean; outcome: string }): unknown {
  if (error instanceof RingholdError && error.code === 'RINGHOLD_INCOMPLETE')
    return new RingholdError(error.code, { detail: `${outcome}: ${error.facts.detail}`, cause: error })
  return hasStarted ? incomplete(error, outcome) : error
}

class FleetReader<Entry extends Value> {
  readonly #client: Ringhold
  readonly #watch: FleetWatch
  readonly #options: ReadOptions<Entry>
  /** The entries of the current range of ring tokens that have been passed to `onEntry`, as `cache/key`. */
  #found = new Set<string>()
  /** The number of times that the client has switched to another ring. */
  #ringChanges = 0
  #meanBytes = firstGuessBytes

  constructor(client: Ringhold, watch: FleetWatch, options: ReadOptions<Entry>) {
    this.#client = client
    this.#watch = watch
    this.#options = options
    client.on('ring', () => this.#ringChanges++)
  }

  async readAll(): Promise<string[]> {
    let fleet = await this.#watch.settled(this.#options.retryMs)
    const { tokens, copies, members } = fleet.topology
    this.#options.onStart({ fleet: fleet.topology.fleet, entries: entriesIn(fleet, this.#options.caches) })
    for (let start = 0; start < tokens;) {
      const end = Math.min(tokens, start + Math.ceil((tokens * rangeKeys) / (entriesIn(fleet) + 1)))
      fleet = await this.#readRange(fleet, { start, end })
      start = end
    }
    const failed = [...this.#watch.failed]
    const dead = members.filter(({ name, status }) => status === 'dead' && !failed.includes(name))
    // A member that is written off is not named, but it may have held the other copy.
    const names = dead.flatMap(({ name, isWrittenOff }) => (isWrittenOff ? [] : name)).join(', ')
    return [
      ...(dead.length < copies || !names ? [] : [`entries that only the dead nodes ${names} held are not included`]),
      ...(failed.length === 0
        ? []
        : [`${failed.join(', ')} failed meanwhile, so replicas supplied some of the entries`]),
    ]
  }

  /**
   * Reads the entries in a range of ring tokens, and repeats the read until the membership stays unchanged during a
   * whole attempt. Returns the state of the fleet after that attempt.
   */
  async #readRange(first: SettledFleet, range: TokenRange): Promise<SettledFleet> {
    const { retryMs } = this.#options
    this.#found = new Set()
    const now = (): number => performance.now() - this.#watch.leaveWaitMs
    let progressAt = now()
    for (let before = first; ;) {
      const found = this.#found.size
      const ringChanges = this.#ringChanges
      const failure = await this.#tryRange(before, range)
      if (this.#found.size > found) progressAt = now()
      const after = await this.#watch.settled(retryMs)
      // Check the client's ring too. The client may have switched to the ring of a restarted node that had not yet
      // found the other members.
      const isSameRing = this.#ringChanges === ringChanges && this.#client.topology?.ring === after.topology.ring
      if (failure === undefined && after.epoch === before.epoch && isSameRing) return after
      if (now() - progressAt > retryMs)
        throw new RingholdError('RINGHOLD_INCOMPLETE', { detail: failure ?? 'the members of the fleet kept changing' })
      await sleep(rereadDelayMs)
      before = after
    }
  }

  /**
   * Reads the entries in a range of ring tokens, except those that an earlier attempt has read. Returns the reason if a
   * node could not list its keys.
   */
  async #tryRange(fleet: SettledFleet, range: TokenRange): Promise<string | undefined> {
    const { access, retryMs } = this.#options
    const pipeline = new Pipeline(retryMs)
    const retrying = <T>(request: () => Promise<T>) => pipeline.retrying(request)
    const pages = keysIn(fleet, range, { ...this.#options, requestOptions: access.requestOptions, retrying })
    let failure: string | undefined
    const read = async (cache: Cache, key: string) => {
      const entry = await retrying(() => this.#options.read(cache, key))
      // The client accepts a restarted fleet at the seeds, whose entries do not belong in this backup.
      const { topology } = this.#client
      if (topology && isSameFleet(topology, fleet.topology)) await this.#addEntry(cache, key, entry)
      else failure = 'the seeds lead to more than one fleet'
    }
    try {
      for await (const { cache, keys } of pages) {
        const target = this.#client.cache(cache)
        for (const key of keys) {
          if (this.#found.has(`${cache}/${key}`)) continue
          if (pipeline.isBlocked) await pipeline.ready()
          pipeline.add(read(target, key), Math.ceil(this.#meanBytes))
        }
      }
    } catch (error) {
      if (error instanceof RingholdError && !error.retryable && !isMisdirected(error)) throw error
      failure = `a node did not list its keys (${failureReasonOf(error)})`
    }
    await pipeline.finish()
    return failure
  }

  async #addEntry(cache: Cache, key: string, entry: Entry | undefined): Promise<void> {
    const id = `${cache.name}/${key}`
    if (entry === undefined || this.#found.has(id)) return
    this.#found.add(id)
    this.#meanBytes += (entry.value.length - this.#meanBytes) / 16
    await this.#options.onEntry(cache.name, key, entry)
  }
}

/** Returns the approximate number of entries in some or all caches. */
function entriesIn({ nodes }: SettledFleet, caches?: readonly string[]): number {
  const counts = nodes.flatMap(({ stats }) => caches?.map((name) => stats.caches[name]?.entries ?? 0) ?? stats.entries)
  return counts.reduce((sum, count) => sum + count, 0)
}
