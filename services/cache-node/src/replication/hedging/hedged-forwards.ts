/**
 * Hedges the reads that this node forwards for clients that do not know the ring: if the coordinator is slow, a replica
 * is asked too, and the first answer wins (Dean and Barroso, "The Tail at Scale", 2013). While the coordinator is
 * silent, the replica is asked first.
 *
 * The reads of SDK clients are not hedged, because a replica may lack a write that the same client has just made.
 */
import { HedgeBudget } from '@ringhold/sdk/internal/protocol'
import { type CommandResult, isDeclined } from '../commands/command-result.ts'
import type { Counters } from '../commands/local-execution.ts'
import type { PendingCommand, WaitingCommands } from '../commands/waiting.ts'
import type { ReplicationContext } from '../context.ts'
import type { NodeCommand } from '../node-command.ts'
import type { PeerStates } from '../peer-states.ts'
import type { PeerRpc } from '../rpc.ts'
import type { RpcResult } from '../wire/messages.ts'
import type { ReplicaReads } from './replica-reads.ts'

export interface HedgedForwardsOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly peers: PeerStates
  readonly waiting: WaitingCommands
  readonly replicaReads: ReplicaReads
  readonly counters: Counters
}

interface HedgeListener {
  /**
   * Called with true if the replica's answer completes the read, and with false if the replica declined or failed, or
   * the read has already ended.
   */
  readonly onResult: (isAnswered: boolean) => void
  readonly onSlow: (() => void) | undefined
}

export class HedgedForwards {
  readonly #options: HedgedForwardsOptions
  readonly #context: ReplicationContext
  readonly #budget = new HedgeBudget()

  constructor(options: HedgedForwardsOptions) {
    this.#options = options
    this.#context = options.context
  }

  /**
   * Sends a read straight to a replica if its coordinator has stopped replying. Returns false, and does nothing, if the
   * command must be forwarded as usual. `fallBack` is called once if the replica declines or is slow too.
   */
  tryFirst(pending: PendingCommand, coordinator: string, fallBack: () => void): boolean {
    const replica = this.#isSilent(coordinator) ? this.#replicaFor(pending) : undefined
    if (replica === undefined) return false
    this.#options.waiting.admit(pending)
    let hasFallenBack = false
    const onNoAnswer = (): void => {
      if (hasFallenBack) return
      hasFallenBack = true
      this.#budget.spend()
      fallBack()
    }
    const onResult = (isAnswered: boolean): void => {
      if (!isAnswered) onNoAnswer()
      else if (!hasFallenBack) this.#budget.earn()
    }
    this.#send(pending, pending.command, replica, { onResult, onSlow: onNoAnswer })
    return true
  }

  /**
   * Repeats a forwarded read at a replica when the key's coordinator (primary) is slow, if the hedge budget allows it.
   */
  slow(pending: PendingCommand, coordinator: string): void {
    const replica = pending.isAdmitted ? this.#replicaFor(pending) : undefined
    if (replica === undefined) return
    const isSilent = this.#isSilent(coordinator)
    if (!isSilent) this.#budget.spend()
    const onResult = (isAnswered: boolean): void => {
      if (isSilent && !isAnswered) this.#budget.spend()
    }
    const duplicate = pending.command.kept()
    duplicate.isDuplicate = true
    this.#send(pending, duplicate, replica, { onResult, onSlow: undefined })
  }

  /** Returns the replica to send a hedged read to, or undefined if the command cannot be hedged now. */
  #replicaFor({ command, origin, token, isHedged }: PendingCommand): string | undefined {
    if (isHedged || command.type !== 'get' || origin !== 'plain' || command.client !== 0) return undefined
    if (command.needsCoordinator || !this.#budget.allows(this.#options.counters.forwarded)) return undefined
    const { ring, self } = this.#context
    const replicas = ring.owners(token).slice(1)
    if (replicas.includes(self) && this.#options.replicaReads.mayAnswer(token)) return self
    return replicas.find((name) => name !== self && !this.#isSilent(name))
  }

  #isSilent(member: string): boolean {
    return this.#options.peers.stateOf(member) !== 'responding'
  }

  #send(pending: PendingCommand, command: NodeCommand, replica: string, listener: HedgeListener): void {
    const { waiting, replicaReads, counters } = this.#options
    const { self, settings } = this.#context
    pending.isHedged = true
    counters.hedgedReads++
    const done = (result: CommandResult | undefined): void => {
      const isAnswered = pending.isAdmitted && result !== undefined
      listener.onResult(isAnswered)
      if (!isAnswered) return
      waiting.dismiss(pending)
      pending.done.succeed(result)
    }
    if (replica === self) replicaReads.read(command, done)
    else {
      const request = { type: 'command', command, hedge: true } as const
      const onResult = (result: RpcResult) => done(answerIn(result, replica))
      this.#options.rpc.send({
        to: replica,
        request,
        onResult,
        timeoutMs: settings.commandTimeoutMs,
        onSlow: listener.onSlow,
        sentAt: 0,
        dueAt: 0,
      })
    }
  }
}

/** Returns a replica's answer to a hedged read, or undefined if the replica declined or failed. */
function answerIn(result: RpcResult, by: string): CommandResult | undefined {
  if (result.type !== 'reply' || result.reply.type !== 'outcome') return undefined
  const { outcome } = result.reply
  return isDeclined(outcome) ? undefined : { outcome, by, isHedged: true }
}
