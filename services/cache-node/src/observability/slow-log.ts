/**
 * A node's most recent slow commands, each with what it waited for. An entry has a command's name, key and size, and
 * never another argument.
 */

import { Stalls } from './stalls.ts'

export const waitCauses = ['replica', 'node', 'ring-change', 'event-loop', 'earlier-command', 'execution'] as const
export type WaitCause = (typeof waitCauses)[number]

/** The number of entries that a node keeps. */
export const slowEntriesMax = 1_000
/**
 * The most entries with the same cause that are added between two ticks. This keeps the log cheap when every command is
 * slow, and keeps one burst from replacing all other entries.
 */
export const slowEntriesPerTickMax = 64

/** Identifies a client's connection, or the node that forwarded a command. */
export interface ClientIdentity {
  readonly interface: 'sdk' | 'http' | 'redis' | 'peer'
  readonly id?: number | undefined
  readonly name?: string | undefined
  readonly address?: string | undefined
  /** The name of the access token. */
  readonly accessToken?: string | undefined
}

/** The source of a command. */
export interface Sender {
  readonly client: ClientIdentity
  /** The command's name in the client's protocol. Default: Ringhold's own name. */
  readonly commandName?: string | undefined
}

export interface SlowCommand {
  readonly durationMs: number
  readonly command: string
  readonly cache: string
  /** The key, unless the command works on a whole cache. */
  readonly key?: string | undefined
  /** The size of the value or arguments that were sent, or of the value that was returned if that is larger. */
  readonly bytes: number
  readonly waitedFor: WaitCause
  /** The replica or node that the command waited for. */
  readonly peer?: string | undefined
  /** The error code, if the command failed. */
  readonly error?: string | undefined
  readonly client: ClientIdentity
}

export interface SlowEntry extends SlowCommand {
  readonly id: number
  /** The Unix time in milliseconds at which the command ended. */
  readonly wallMs: number
}

export interface SlowLogOptions {
  /** The duration from which a command counts as slow. */
  readonly thresholdMs: number
  /** Returns the Unix time in milliseconds. */
  readonly wallMs: () => number
}

export class SlowLog {
  readonly thresholdMs: number
  readonly stalls = new Stalls()
  /** The monotonic time of the event that the replication engine is handling. It saves a clock read per command. */
  now = 0
  /** The time from which every command is slow, because it may have waited that long for the event loop. */
  lateAt: number
  /** The number of slow commands that were left out because of `slowEntriesPerTickMax`. */
  skipped = 0
  /** The total time for which this node has run Redis commands and scripts, in microseconds modulo 2^32. */
  executedUs = 0
  readonly #beforeEvent = { now: Number.NaN, executedUs: 0 }
  readonly #wallMs: () => number
  readonly #entries: SlowEntry[] = []
  readonly #addedInTick = new Uint16Array(waitCauses.length)
  readonly #lastReply = { replica: '', tookMs: 0 }
  readonly #lastSlowReply = { replica: '', at: Number.NEGATIVE_INFINITY }
  #nextId = 0

  /** Without options, the log records nothing. */
  constructor({ thresholdMs, wallMs }: SlowLogOptions = { thresholdMs: Number.POSITIVE_INFINITY, wallMs: () => 0 }) {
    this.thresholdMs = thresholdMs
    this.#wallMs = wallMs
    this.lateAt = thresholdMs === 0 ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY
  }

  /** A copy of the entries, newest first. */
  get entries(): SlowEntry[] {
    return [...this.#entries].reverse()
  }

  /** The total run time of Redis commands before the event that the replication engine is handling now. */
  get executedUsAtNow(): number {
    return this.#beforeEvent.now === this.now ? this.#beforeEvent.executedUs : this.executedUs
  }

  /** Notes how long a batch of Redis commands has run. The replication engine cannot tell, because `now` is fixed. */
  executed(ms: number): void {
    this.#beforeEvent.executedUs = this.executedUsAtNow
    this.#beforeEvent.now = this.now
    this.executedUs = (this.executedUs + ms * 1_000) | 0
  }

  /** Returns whether a slow command may be added, and counts it. Call it before building the entry. */
  admits(cause: WaitCause): boolean {
    const at = waitCauses.indexOf(cause)
    const added = this.#addedInTick[at] as number
    if (added < slowEntriesPerTickMax) this.#addedInTick[at] = added + 1
    else this.skipped++
    return added < slowEntriesPerTickMax
  }

  add(command: SlowCommand): void {
    // Copy the identity, because a connection can change its name, and an entry must not keep a socket alive.
    const { id, name, address, accessToken } = command.client
    const client = { interface: command.client.interface, id, name, address, accessToken }
    const durationMs = Math.round(command.durationMs * 1_000) / 1_000
    const entry = { ...command, client, durationMs, id: this.#nextId++, wallMs: this.#wallMs() }
    if (this.#entries.push(entry) > slowEntriesMax) this.#entries.shift()
  }

  /** Adds a command whose duration the caller has measured, if it was slow. */
  addIfSlow(command: SlowCommand): void {
    if (command.durationMs >= this.thresholdMs && this.admits(command.waitedFor)) this.add(command)
  }

  /** Removes the entries that `isRemoved` selects. */
  reset(isRemoved: (entry: SlowEntry) => boolean): void {
    const kept = this.#entries.filter((entry) => !isRemoved(entry))
    this.#entries.splice(0, slowEntriesMax, ...kept)
    this.skipped = 0
  }

  tick(): void {
    this.#addedInTick.fill(0)
  }

  /** Notes that the sockets have been read since the last tick. */
  polled(): void {
    this.stalls.polled()
    if (this.thresholdMs > 0) this.lateAt = this.stalls.unreadSince + this.thresholdMs
  }

  /** Notes that a replica has replied to the writes that were sent at `sentAt`, or has timed out. */
  replicaReplied(replica: string, sentAt: number): void {
    this.#lastReply.replica = replica
    this.#lastReply.tookMs = this.now - sentAt
    if (this.now - sentAt < this.thresholdMs) return
    this.#lastSlowReply.replica = replica
    this.#lastSlowReply.at = this.now
  }

  /**
   * Returns the replica that caused a wait which ends now. That is the last one to reply, unless it was quick and the
   * write had been queued behind an earlier write with a slow replica.
   */
  replicaBehind(waitedMs: number): string | undefined {
    const wasQueued = this.#lastReply.tookMs < waitedMs / 2 && this.now - this.#lastSlowReply.at < waitedMs / 2
    return (wasQueued ? this.#lastSlowReply : this.#lastReply).replica || undefined
  }
}
