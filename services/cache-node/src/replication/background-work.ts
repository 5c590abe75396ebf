/**
 * One budget for a node's background work: planned claims, copying, anti-entropy repair and the cleanup of strays. The
 * work comes in steps, and a step is one short request to peers.
 *
 *      paced      step ─ rest ─ step ─ rest …    one step at a time; a rest is twice as long as the step took
 *      urgent     every step starts at once      the work would otherwise miss a deadline (urgency.ts)
 *      idle       the steps are also larger      no client can be delayed
 *
 * A busy peer replies late, and so slows the work down by itself. Claims come first. The other kinds of work alternate,
 * so that none starves. Work that a command waits for, such as a key fetch or a claim after a crash, bypasses this class.
 */
import type { ReplicationContext } from './context.ts'
import type { PeerRpc } from './rpc.ts'
import { unpacedFactor } from './settings.ts'
import type { PeerRequest, RpcResult } from './wire/messages.ts'

/** Starts a step, and calls `done` when it has ended. */
export type BackgroundStep = (done: () => void) => void

const restFactor = 2
/** A joining node rests half as long, because about half of each step runs on that node, which has no clients yet. */
const joiningRestFactor = 1
const longestRestMs = 100
/**
 * After a leave begins, every rest takes `longestRestMs` for this share of the leave timeout, but at most for
 * `busyForMs`. All nodes then start their work at once, and V8 compiles that code on other threads, which the duration
 * of a step does not show.
 */
const slowShareOfLeave = 0.1
/** After this time, the next step no longer waits for the current one, whose peer may be down. */
const stuckAfterMs = 250
/** A node is busy once it has handled `busyCommands` within `busyWindowMs`. It then counts as busy for `busyForMs`. */
const busyCommands = 10
const busyWindowMs = 500
const busyForMs = 2_000

export class BackgroundWork {
  /** Whether the work must run at full speed even though clients are active. */
  isUrgent = false
  readonly #context: ReplicationContext
  readonly #rpc: PeerRpc
  readonly #queue: BackgroundStep[] = []
  /** The number of paced steps so far, and the earliest time for the next one. */
  #steps = 0
  #nextAt = 0
  #commands = 0
  #windowEndsAt = 0
  #busyUntil = Number.NEGATIVE_INFINITY
  #peersBusyUntil = Number.NEGATIVE_INFINITY
  #slowUntil = Number.NEGATIVE_INFINITY
  #isRunning = false

  constructor({ context, rpc }: { readonly context: ReplicationContext; readonly rpc: PeerRpc }) {
    this.#context = context
    this.#rpc = rpc
  }

  /** Whether steps must run one at a time. */
  get isPaced(): boolean {
    return !this.isUrgent && this.#areClientsActive
  }

  /** The multiple of their smallest size that steps may have. Urgent steps stay small, because commands wait for them. */
  get stepFactor(): number {
    return this.#areClientsActive ? 1 : unpacedFactor
  }

  get #areClientsActive(): boolean {
    return this.#context.isBusy || this.#context.now < this.#peersBusyUntil
  }

  get isQuiet(): boolean {
    return this.#queue.length === 0
  }

  /** Counts a command that this node has received from a client or a peer. */
  noteCommand(): void {
    this.#commands++
  }

  /** Records that a peer has reported being busy with commands. */
  notePeerBusy(): void {
    this.#peersBusyUntil = this.#context.now + busyForMs
  }

  /** Makes paced work begin with a rest and run slowly for a while, because a member has begun to leave. */
  leaveBegan(): void {
    const { now, settings } = this.#context
    this.#slowUntil = now + Math.min(busyForMs, slowShareOfLeave * settings.leaveTimeoutMs)
    this.#nextAt = Math.max(this.#nextAt, now + longestRestMs)
  }

  /** Queues a step ahead of all others. */
  scheduleFirst(step: BackgroundStep): void {
    this.#queue.unshift(step)
    this.#run()
  }

  /**
   * Queues a request to a peer. `create` is called just before the request is sent, so that its contents are current.
   * It returns undefined if the request is no longer needed, and `onResult` is then not called.
   */
  request(to: string, create: () => PeerRequest | undefined, onResult: (result: RpcResult) => void): void {
    this.#queue.push((done) => {
      const request = create()
      if (request === undefined) return done()
      this.#rpc.request(to, request, (result) => {
        onResult(result)
        done()
      })
    })
    this.#run()
  }

  tick(): void {
    const { now } = this.#context
    if (this.#commands >= busyCommands) this.#busyUntil = now + busyForMs
    if (now >= this.#windowEndsAt) {
      this.#windowEndsAt = now + busyWindowMs
      this.#commands = 0
    }
    this.#context.isBusy = now < this.#busyUntil
    this.#run()
  }

  /** Ends the rest that followed the step with this number. */
  rested(step: number): void {
    if (step === this.#steps) this.#nextAt = 0
    this.#run()
  }

  #run(): void {
    if (this.#isRunning) return
    this.#isRunning = true
    try {
      while (this.#queue.length > 0 && (!this.isPaced || this.#context.now >= this.#nextAt)) {
        const step = this.#queue.shift() as BackgroundStep
        step(this.isPaced ? this.#beginPacedStep() : () => {})
      }
    } finally {
      this.#isRunning = false
    }
  }

  /** Makes other steps wait, and returns the function that ends the step and starts the rest. */
  #beginPacedStep(): () => void {
    const step = ++this.#steps
    const startedAt = this.#context.now
    this.#nextAt = startedAt + stuckAfterMs
    return () => {
      if (step !== this.#steps) return
      const { now, effects } = this.#context
      const factor = this.#context.isJoining ? joiningRestFactor : restFactor
      const ms = now < this.#slowUntil ? longestRestMs : Math.min(longestRestMs, factor * (now - startedAt))
      this.#nextAt = now + ms
      if (!this.#isRunning) effects.push({ type: 'rest', ms, step })
    }
  }
}
