/**
 * Times a command that has to wait, and adds it to the slow log with its longest wait. The callback that such a command
 * has anyway extends this class, and the time comes from the replication engine, so timing costs no object and no clock
 * read.
 */
import type { Outcome } from '@ringhold/sdk/internal/protocol'
import type { ByteRange } from '@ringhold/sdk/ring'
import type { NodeCommand } from '../replication/node-command.ts'
import type { Sender, SlowLog, WaitCause } from './slow-log.ts'

/** A key whose bytes stay valid until its command has ended. */
export type StableKey = ByteRange & { readonly cache: string }

/** `ignoreBOM` keeps a leading U+FEFF, which is a part of the key. */
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

export class CommandTimer {
  #log: SlowLog | undefined = undefined
  #sender: Sender | undefined = undefined
  #key: StableKey | undefined = undefined
  #name = ''
  #bytes = 0
  #startedUs = 0
  /** The time of the command's own execution, and the node's total (`SlowLog.executedUs`) when the timer started. */
  #executedUs = 0
  #totalExecutedUs = 0
  /** The current wait. */
  #cause: WaitCause = 'replica'
  #peer: string | undefined = undefined
  #sinceUs = 0
  /** The longest wait that has ended. */
  #longestCause: WaitCause = 'event-loop'
  #longestPeer: string | undefined = undefined
  #longestUs = 0

  /** The key of the command that is timed. */
  get key(): StableKey | undefined {
    return this.#key
  }

  /** Notes what the command waits for from now on. The first call may precede `startTimer`. */
  waitsFor(cause: WaitCause, key: StableKey, peer?: string): void {
    if (this.#log !== undefined && (cause !== this.#cause || peer !== this.#peer)) this.#endWait(this.#log)
    this.#key = key
    this.#cause = cause
    this.#peer = peer
  }

  /** Adds time for which the command itself has run. The first call may precede `startTimer`. */
  executed(us: number): void {
    this.#executedUs += us
  }

  /** Forgets what was noted for a command that has completed at once, so that the next command can use the timer. */
  resetTimer(): void {
    this.#key = undefined
    this.#executedUs = 0
  }

  /** Starts timing a command that the replication engine has just accepted. A lease waits on purpose, and is ignored. */
  startTimer(log: SlowLog, command: NodeCommand, sender: Sender): void {
    if (command.type === 'lease') return
    if (this.#key === undefined) this.waitsFor(command.isWrite ? 'replica' : 'event-loop', copyOfKey(command))
    this.#log = log
    this.#sender = sender
    this.#name = nameOf(command)
    this.#bytes = sentBytesOf(command)
    this.#sinceUs = microsecondsOf(log.now)
    this.#startedUs = this.#sinceUs
    this.#totalExecutedUs = log.executedUsAtNow
  }

  /** Adds the time that the command took before it began to wait. Call it directly after `startTimer`. */
  precededBy(cause: WaitCause, from: number, to: number): void {
    this.#startedUs = microsecondsOf(from)
    this.#sinceUs = microsecondsOf(to)
    this.#longestCause = cause
    this.#longestUs = (this.#sinceUs - this.#startedUs) | 0
  }

  protected stopTimer(outcome: Outcome | undefined, error?: string): void {
    const log = this.#log
    if (log === undefined) return
    const durationUs = Math.max((microsecondsOf(log.now) - this.#startedUs) | 0, this.#executedUs)
    if (durationUs >= log.thresholdMs * 1_000) this.#record(log, durationUs / 1_000, outcome, error)
  }

  #record(log: SlowLog, durationMs: number, outcome: Outcome | undefined, error: string | undefined): void {
    this.#endWait(log)
    const localCause = this.#localCause(log, durationMs)
    const waitedFor = localCause ?? this.#longestCause
    if (!log.admits(waitedFor)) return
    const { client, commandName: command = this.#name } = this.#sender as Sender
    const key = this.#key as StableKey
    const bytes = Math.max(this.#bytes, returnedBytesOf(outcome))
    const peer = localCause === undefined ? this.#longestPeer : undefined
    log.add({ durationMs, command, cache: key.cache, key: keyTextOf(key), bytes, waitedFor, peer, error, client })
  }

  /** Returns the cause if this node was busy or stalled for most of the time, so that no peer is blamed for it. */
  #localCause(log: SlowLog, durationMs: number): WaitCause | undefined {
    if (this.#longestCause === 'execution' || this.#executedUs / 1_000 > durationMs / 2) return 'execution'
    const busyMs = ((log.executedUsAtNow - this.#totalExecutedUs) | 0) / 1_000
    const blockedMs = log.stalls.blockedMs(log.now - durationMs, log.now)
    return Math.max(busyMs, blockedMs) > durationMs / 2 ? 'event-loop' : undefined
  }

  #endWait(log: SlowLog): void {
    const nowUs = microsecondsOf(log.now)
    const waitedUs = (nowUs - this.#sinceUs) | 0
    this.#sinceUs = nowUs
    if (waitedUs < this.#longestUs) return
    this.#longestUs = waitedUs
    this.#longestCause = this.#cause
    this.#longestPeer = this.#cause === 'replica' ? log.replicaBehind(waitedUs / 1_000) : this.#peer
  }
}

/** Logs a forwarded command that has completed at once, if it ran for long. `sinceUs` is `log.executedUs` before it. */
export function logIfExecutedLong(log: SlowLog, command: NodeCommand, { client }: Sender, sinceUs: number): void {
  const durationMs = ((log.executedUs - sinceUs) | 0) / 1_000
  if (command.operation === undefined || durationMs < log.thresholdMs || !log.admits('execution')) return
  const entry = { command: nameOf(command), cache: command.cache, key: keyTextOf(command), bytes: sentBytesOf(command) }
  log.add({ ...entry, durationMs, waitedFor: 'execution', client })
}

/** Returns the sender of the commands that another node has forwarded. */
export function forwardedBy(name: string): Sender {
  return { client: { interface: 'peer', name } }
}

/** Returns the size of a command's value, or of its encoded Redis commands. */
export function sentBytesOf({ operation, type, valueLength }: NodeCommand): number {
  return operation?.length ?? (type === 'set' ? valueLength : 0)
}

export function returnedBytesOf(outcome: Outcome | undefined): number {
  return outcome?.type === 'hit' ? outcome.value.length : 0
}

export function keyTextOf({ bytes, from, to }: ByteRange): string {
  return decoder.decode(bytes.subarray(from, to))
}

function nameOf({ operation, operationType, type }: NodeCommand): string {
  return operation === undefined ? type : (operationType ?? 'operation')
}

function copyOfKey({ cache, key }: NodeCommand): StableKey {
  return { cache, bytes: new Uint8Array(key), from: 0, to: key.length }
}

/**
 * Returns a time in microseconds, modulo 2^32. V8 would allocate memory for every field that holds a fraction.
 * Differences are correct for 35 minutes, which is far beyond every timeout.
 */
function microsecondsOf(ms: number): number {
  return (ms * 1_000) | 0
}
