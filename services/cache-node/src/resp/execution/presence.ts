/**
 * Keeps the late writes of a client that has gone from undoing later writes. Such a client has typically timed out, and
 * has continued on a connection to another node.
 *
 * Each write carries a guard: the version at which its client was last seen to be connected. If the write is late, and
 * its key has changed since, the coordinator does not execute it (late-writes.ts), and this node checks on the client:
 *
 *      the client is still connected                     the write runs, because the client is waiting for it
 *      the change came from a gone client of this node   the write runs, in the order of arrival
 *      otherwise, the write is overtaken                 it gets an error if it would overwrite the key, and runs if not
 *
 * An overtaken write that has run does not count as its client's own, so the client's next write is overtaken too.
 */
import type { Version } from '@ringhold/sdk/internal/protocol'
import type { Stalls } from '../../observability/stalls.ts'
import { type Guard, lateAfterMs } from '../../replication/commands/late-writes.ts'
import type { Backend } from './backend.ts'

/**
 * The most write versions of disconnected clients to remember. All are dropped after `goneWritesMs` without a new one.
 */
export const goneWritesMax = 786_432
const goneWritesMs = 15_000

/**
 * Timestamps the input of all Redis connections, and backdates it after a process stall. It also holds the versions
 * that disconnected clients have written.
 */
export class Arrivals {
  readonly goneWrites = new GoneWrites()
  readonly #backend: Pick<Backend, 'version'>
  readonly #stalls: Stalls
  #current: Guard | undefined
  #beforeStall: Guard | undefined
  #stallEndedAt: number | undefined

  constructor(backend: Pick<Backend, 'version'>, stalls: Stalls) {
    this.#stalls = stalls
    this.#backend = backend
  }

  /** Must be called every 100 ms, so that an idle port has a recent version from before a stall. */
  tick(now: number): void {
    this.observe(now)
    this.goneWrites.tick(now)
  }

  /**
   * Returns the arrival time of input that is read now, on the logical clock that orders writes, and the deadline after
   * which such a write must check for newer ones. Input that is read just after a process stall may have waited in the
   * socket, so it gets the time from before the stall. Call this method whenever a connection is active.
   */
  observe(now: number): Guard {
    const stallEndedAt = this.#stalls.observe(now)
    if (stallEndedAt !== this.#stallEndedAt) this.#beforeStall = stallEndedAt === undefined ? undefined : this.#current
    this.#stallEndedAt = stallEndedAt
    this.#current = { version: this.#backend.version(), lateAt: now + lateAfterMs }
    return this.#beforeStall ?? this.#current
  }
}

/** The connection whose client a `Presence` watches. */
export interface Watched {
  /** Whether the connection is closed, or the client has closed its side. */
  readonly hasGone: boolean
  /** Reads all input that has reached this machine, which shows whether the client has gone, and then calls `done`. */
  readToEnd(done: () => void): void
}

/** Tracks when a client was last seen connected, and decides whether its delayed writes may still run. */
export class Presence {
  /** The stamp for new writes: the version when the client was last seen connected, and when they count as delayed. */
  guard: Guard
  /** The ring tokens of the client's writes that were refused. Only a client that has gone has any. */
  refusedTokens: Set<number> | undefined
  readonly #arrivals: Arrivals
  readonly #connection: Watched
  readonly #now: () => number
  /** The versions of this connection's writes since the client was last seen connected. */
  #written: Version[] = []

  constructor(arrivals: Arrivals, connection: Watched, now: () => number) {
    this.#arrivals = arrivals
    this.#connection = connection
    this.#now = now
    this.guard = arrivals.observe(now())
  }

  /** Records activity. If `isReading`, a disconnect would have been noticed, so the client counts as seen connected. */
  observe(now: number, isReading: boolean): void {
    const guard = this.#arrivals.observe(now)
    if (!isReading || guard.lateAt <= this.guard.lateAt || guard.version < this.guard.version) return
    this.guard = guard
    const written = this.#written
    // Keep the writes that are newer than `guard.version`, which is backdated after a process stall.
    let firstNewer = 0
    while (firstNewer < written.length && (written[firstNewer] as Version) <= guard.version) firstNewer++
    if (firstNewer > 0) this.#written = written.slice(firstNewer)
  }

  /** Records the client's own cache flush at `version`, so that its next writes are not dropped as older than it. */
  flushed(version: Version): void {
    this.guard = { version, lateAt: this.guard.lateAt }
  }

  wrote(version: Version): void {
    if (this.#connection.hasGone) this.#arrivals.goneWrites.add(version, this.#now())
    else if (this.#written.length === 0) this.#written = [version]
    else if (this.#written.length < goneWritesMax) this.#written.push(version)
  }

  /** Records that the client has gone. */
  gone(): void {
    for (const version of this.#written.splice(0)) this.#arrivals.goneWrites.add(version, this.#now())
  }

  /**
   * Decides whether a delayed write may still run although its key has since been written at `version`. Calls `done`
   * asynchronously, with 'overtaken', or else with the guard (if any) for resubmitting the write.
   */
  decide(version: Version, done: (guard: Guard | 'overtaken' | undefined) => void): void {
    const connection = this.#connection
    const resolve = (): void => {
      if (!connection.hasGone) done(undefined)
      else if (version <= this.guard.version || this.#arrivals.goneWrites.has(version))
        done({ version: Math.max(version, this.guard.version), lateAt: this.guard.lateAt })
      else done('overtaken')
    }
    if (connection.hasGone || version <= this.guard.version) queueMicrotask(resolve)
    else connection.readToEnd(resolve)
  }
}

/**
 * The versions that disconnected clients have written, in a hash table with linear probing. After the table is cleared,
 * `has` returns true for all versions up to the highest one that it held.
 */
export class GoneWrites {
  #table = new Float64Array(0)
  #size = 0
  #highest: Version = 0
  #forgottenUpTo: Version = 0
  #addedAt = 0

  add(version: Version, now: number): void {
    if (this.#size === goneWritesMax) this.#forget()
    if (this.#size >= 0.75 * this.#table.length) {
      const old = this.#table
      this.#table = new Float64Array(Math.max(64, 2 * old.length))
      for (const each of old) if (each !== 0) this.#table[this.#slotOf(each)] = each
    }
    this.#table[this.#slotOf(version)] = version
    this.#size++
    this.#highest = Math.max(this.#highest, version)
    this.#addedAt = now
  }

  has(version: Version): boolean {
    return version <= this.#forgottenUpTo || (this.#size > 0 && this.#table[this.#slotOf(version)] === version)
  }

  /** Frees the table once its newest entry is older than the retry period of a write. */
  tick(now: number): void {
    if (this.#size > 0 && now - this.#addedAt > goneWritesMs) this.#forget()
  }

  #forget(): void {
    this.#table = new Float64Array(0)
    this.#size = 0
    this.#forgottenUpTo = this.#highest
  }

  /** Returns the slot that has a version, or the empty one in which it belongs. */
  #slotOf(version: Version): number {
    const table = this.#table
    let slot = Math.imul(version | 0, 0x9e3779b1) >>> (Math.clz32(table.length) + 1)
    while (table[slot] !== 0 && table[slot] !== version) slot = (slot + 1) & (table.length - 1)
    return slot
  }
}
