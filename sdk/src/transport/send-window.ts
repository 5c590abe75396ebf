/**
 * Congestion control for one stream. A node executes a stream's commands in order, including those that have timed out.
 * If its queue grew longer than the timeout, every reply would be too late. The window therefore keeps the excess in the
 * client, where a command can still be dropped.
 *
 *       open ──a pong is late──► limited ──a call times out──► shedding
 *
 * A limited window only delays commands. A shedding one also refuses those that have used up much of their timeout, so
 * that the others finish in time. Each state ends when it has had no effect for a second.
 *
 * Pings measure the node's queue, because a pong proves that the node has read all earlier commands. Replies cannot do
 * that, since a command may wait for a lease. This is a pure state machine that takes the time as an argument.
 */
import { violated } from '../protocol/index.ts'
import type { Attempt } from './attempt.ts'

/** The smallest window, in commands. It is lower while calls time out, because many clients may share the node. */
export const windowMin = 256
export const sheddingWindowMin = 16
/**
 * A ping is late once this many of the stream's periodic checks have found it unanswered. Unlike a time limit, this does
 * not blame the node for a stall of the client.
 */
const lateChecks = 2
/** A state ends after this many checks without an effect. */
export const calmChecks = 5
/** A queueing delay that is never late. Below it, a full window doubles with each round trip. */
const shortDelayMs = 25

interface Ping {
  /** The number of commands between the previous ping and this one. */
  readonly commands: number
  readonly sentMs: number
  readonly sentAtCheck: number
}

export class SendWindow {
  isLimited = false
  /** How many commands the node may have unread while the window is limited. */
  #size = windowMin
  #unread = 0
  #sincePing = 0
  /** The unanswered pings, oldest first. */
  readonly #pings: Ping[] = []
  /** The shortest round trip so far, which is the network's share of a ping's time. */
  #roundTripMs: number
  /** The longest timeout that has passed since shedding began, or 0 if the window is not shedding. */
  #timeoutMs = 0
  #checks = 0
  #fullAtCheck = 0
  #shedAtCheck = 0

  constructor(roundTripMs: number) {
    this.#roundTripMs = roundTripMs
  }

  get roundTripMs(): number {
    return this.#roundTripMs
  }

  /** The number of commands that may be sent now. */
  get available(): number {
    return this.isLimited ? Math.max(0, Math.floor(this.#size) - this.#unread) : Number.POSITIVE_INFINITY
  }

  /** Whether a ping should be sent, to find out when the node has read the latest commands. */
  get wantsPing(): boolean {
    return this.#sincePing > 0 && (this.isLimited || this.#pings.length === 0)
  }

  sent(commands: number): void {
    if (commands < 0) {
      violated('the number of sent commands never falls')
      return
    }
    this.#unread += commands
    this.#sincePing += commands
  }

  pinged(nowMs: number): void {
    this.#pings.push({ commands: this.#sincePing, sentMs: nowMs, sentAtCheck: this.#checks })
    this.#sincePing = 0
  }

  /** Frees the commands before the oldest ping, and adapts the window's size to that ping's delay. */
  ponged(nowMs: number): void {
    const ping = this.#pings.shift()
    if (ping === undefined) return
    if (this.available === 0) this.#fullAtCheck = this.#checks
    this.#unread -= ping.commands
    if (this.#pings.length === 0 && this.#unread !== this.#sincePing) {
      violated('only the commands since the last ping are unread after its pong')
      this.#unread = this.#sincePing
    }
    this.#roundTripMs = Math.min(this.#roundTripMs, nowMs - ping.sentMs)
    if (!this.isLimited) return
    const commands = Math.min(ping.commands, this.#size)
    if (this.#isLate(ping, nowMs)) this.#size -= commands / 2
    else if (this.#fullAtCheck === this.#checks) this.#size += this.#isQuick(ping, nowMs) ? commands : commands / 4
    this.#size = Math.max(this.#size, this.#timeoutMs > 0 ? sheddingWindowMin : windowMin)
  }

  /** Advances the state. The stream calls it at each of its periodic checks, after it has read its input. */
  check(nowMs: number): void {
    this.#checks++
    if (this.#checks - this.#shedAtCheck > calmChecks) this.#timeoutMs = 0
    const [oldest] = this.#pings
    if (oldest !== undefined && this.#isLate(oldest, nowMs)) {
      this.isLimited = true
      this.#fullAtCheck = this.#checks
    } else if (this.#checks - this.#fullAtCheck > calmChecks) {
      this.isLimited = false
      this.#size = windowMin
    }
  }

  /** Records that a call has timed out while the window was limited. */
  timedOut(timeoutMs: number): void {
    this.#timeoutMs = Math.max(this.#timeoutMs, timeoutMs)
    this.#shedAtCheck = this.#checks
  }

  /** Returns whether to refuse an attempt instead of sending it. */
  sheds({ command, sentMs, leftMs }: Pick<Attempt, 'command' | 'sentMs' | 'leftMs'>, nowMs: number): boolean {
    // Deletes may wait longer, because a refused delete leaves a stale value in the cache.
    const waitMs = leftMs * (command.type === 'delete' ? 3 / 4 : 1 / 2)
    // The timeout of an impatient call says nothing about calls that have more time.
    if (this.#timeoutMs === 0 || leftMs > this.#timeoutMs || nowMs - sentMs <= waitMs) return false
    this.#shedAtCheck = this.#checks
    return true
  }

  #isQuick({ sentMs }: Ping, nowMs: number): boolean {
    return nowMs - sentMs < 1.5 * this.#roundTripMs + shortDelayMs
  }

  #isLate(ping: Ping, nowMs: number): boolean {
    if (this.#isQuick(ping, nowMs)) return false
    if (this.#timeoutMs > 0 && nowMs - ping.sentMs > this.#timeoutMs / 4) return true
    return this.#checks - ping.sentAtCheck >= lateChecks
  }
}
