/**
 * Decides how long a leaving node waits for its successors. The handover makes progress when one of these happens:
 *
 *      - The node coordinates fewer ring tokens than ever before.
 *      - It drops strays that their owners have confirmed. Entries that merely expire do not count.
 *      - A peer requests a page of entries that it has not requested before.
 *      - A successor reports that it is receiving entries, which may come from other nodes.
 */
import type { View } from '@ringhold/sdk/internal/membership'
import { isOnRing } from '@ringhold/sdk/internal/protocol'
import type { ReplicationContext } from '../context.ts'
import type { PeerRequest } from '../wire/messages.ts'

/** The longest time for a leave that keeps making progress. The grace periods in the deployment files cover it. */
export const leaveMsMax = 600_000

/** How a handover ended. */
export type HandoverEnd = 'complete' | 'no-successor' | 'stalled' | 'timed-out'

export interface LeaveSettings {
  readonly leaveTimeoutMs: number
  /** Whether the timeout starts again whenever the handover makes progress. */
  readonly extendsLeave?: boolean
}

/** The parts of the replication engine that show the state of a handover. */
export interface HandoverSource {
  readonly status: {
    readonly tokens: { readonly held: number; readonly claiming: number; readonly provisional: number }
    readonly strayTokens: number
    readonly entries: { readonly coordinated: number; readonly replicas: number; readonly strays: number }
  }
  /** See `HandoverSteps`. */
  readonly handoverSteps: number
}

/** Returns the longest time that a handover can take with these settings, in milliseconds. */
export function longestLeaveMs({ leaveTimeoutMs, extendsLeave }: LeaveSettings): number {
  return extendsLeave ? leaveMsMax : leaveTimeoutMs
}

/**
 * Returns whether another member can take over a leaving node's entries. A joining member counts, because it will take
 * over ring tokens as soon as it is on the ring and would otherwise start empty.
 */
export function hasSuccessor(self: string, view: View): boolean {
  return [...view.values()].some(({ name, status }) => name !== self && (isOnRing(status) || status === 'joining'))
}

/** The handover of one leaving node. */
export class Handover {
  readonly #self: string
  readonly #settings: LeaveSettings
  readonly #startedAt: number
  #progressAt: number
  #leastLeft = Number.POSITIVE_INFINITY
  #steps = 0

  constructor(self: string, settings: LeaveSettings, now: number) {
    this.#self = self
    this.#settings = settings
    this.#startedAt = now
    this.#progressAt = now
  }

  /** Returns how the handover has ended, or undefined if the node must go on waiting. */
  poll(view: View, { status, handoverSteps }: HandoverSource, now: number): HandoverEnd | undefined {
    const { held, claiming, provisional } = status.tokens
    const coordinated = held + claiming + provisional
    const { strayTokens } = status
    if (coordinated + strayTokens === 0) return 'complete'
    if (!hasSuccessor(this.#self, view)) return 'no-successor'
    if (now - this.#startedAt >= longestLeaveMs(this.#settings)) return 'timed-out'
    if (coordinated < this.#leastLeft || handoverSteps > this.#steps) this.#progressAt = now
    this.#leastLeft = Math.min(this.#leastLeft, coordinated)
    this.#steps = handoverSteps
    return now - this.#progressAt >= this.#settings.leaveTimeoutMs ? 'stalled' : undefined
  }
}

/** Returns why a handover ended incomplete, and what the operator can do. */
export function causeOf(end: 'stalled' | 'timed-out', { extendsLeave }: LeaveSettings): string {
  if (end === 'stalled') return 'the other nodes have stopped copying, so check their logs and the network'
  return extendsLeave
    ? `a leave takes at most ${leaveMsMax / 60_000} minutes, so stop one node at a time, check the network, or use more and smaller nodes`
    : 'the time ran out, so unset or raise RINGHOLD_LEAVE_TIMEOUT_MS, and stop one node at a time'
}

/** Returns the number of entries that a node holds in any role. */
export function entriesOf({ entries }: Pick<HandoverSource['status'], 'entries'>): number {
  return entries.coordinated + entries.replicas + entries.strays
}

/** Counts the signs that the successors of this node are copying entries. */
export class HandoverSteps {
  count = 0
  readonly #context: ReplicationContext
  /** The pages requested during the leave. A peer that gets no replies requests the same page again and again. */
  readonly #pages = new Set<string>()

  constructor(context: ReplicationContext) {
    this.#context = context
  }

  pageRequested(from: string, { type, tokens, cursor }: Extract<PeerRequest, { type: 'list' | 'pull' }>): void {
    const { view, self } = this.#context
    if (view.get(self)?.status !== 'leaving') return
    const [firstToken] = tokens
    const page = `${from} ${type} ${firstToken} ${cursor}`
    if (!this.#pages.has(page)) this.count++
    this.#pages.add(page)
  }

  /** Counts the entries or ring tokens that this node has dropped because their owners have them. */
  straysDropped(count: number): void {
    this.count += count
  }

  successorIsReceiving(): void {
    this.count++
  }
}
