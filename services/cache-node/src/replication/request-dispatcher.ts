/** Passes each request of a peer to the component that serves it, and sends the reply. */
import { RingholdError, type Version } from '@ringhold/sdk/internal/protocol'
import { forwardedBy, logIfExecutedLong } from '../observability/command-timer.ts'
import type { Sender } from '../observability/slow-log.ts'
import type { Scan } from '../scans/scan.ts'
import { answerBytesMax, type BatchExecution } from './commands/batch-execution.ts'
import { type CommandCallback, type CommandResult, DeferredResult, HIT_IN_SINK } from './commands/command-result.ts'
import type { ReplicaWrites } from './commands/replica-writes.ts'
import type { ReplicationContext } from './context.ts'
import type { DataParts } from './data-parts.ts'
import type { Permits } from './hedging/permits.ts'
import type { ReplicaReads } from './hedging/replica-reads.ts'
import type { Invalidator } from './invalidation/invalidations.ts'
import { NodeCommand } from './node-command.ts'
import type { Claims } from './ownership/claims.ts'
import type { Origin } from './ownership/decide.ts'
import type { Failover } from './ownership/failover.ts'
import type { PeerStates } from './peer-states.ts'
import { TokenSet } from './token-set.ts'
import type { PeerEnvelope, PeerReply, PeerRequest, TokenDigest } from './wire/messages.ts'

export interface RequestDispatcherOptions {
  readonly context: ReplicationContext
  readonly data: Pick<DataParts, 'followers' | 'peerRequests'>
  readonly peers: PeerStates
  readonly claims: Claims
  readonly permits: Permits
  readonly invalidator: Invalidator
  readonly replicaReads: ReplicaReads
  readonly replicaWrites: ReplicaWrites
  readonly batchExecution: BatchExecution
  readonly scan: Scan
  readonly failovers: Failover
  /** Executes a single command, like `ReplicationEngine.execute`. */
  readonly execute: (
    command: NodeCommand,
    origin: Origin,
    done: CommandCallback,
  ) => CommandResult | typeof HIT_IN_SINK | undefined
}

export class RequestDispatcher {
  readonly #parts: RequestDispatcherOptions

  constructor(parts: RequestDispatcherOptions) {
    this.#parts = parts
  }

  serve(requestId: number, envelope: PeerEnvelope, request: PeerRequest): void {
    const { replicaWrites } = this.#parts
    const { from } = envelope
    if (request.type !== 'apply') this.#serveOther(requestId, envelope, request)
    else this.#reply(requestId, from, { type: 'applied', results: replicaWrites.apply(request.records, from) })
  }

  #reply(requestId: number, to: string, reply: PeerReply): void {
    const { context, peers } = this.#parts
    context.sendReply(requestId, reply, peers.isMissingWrites(to))
  }

  /** This is separate from `serve`, because V8 would allocate the closure for every replicated write. */
  #serveOther(requestId: number, envelope: PeerEnvelope, request: Exclude<PeerRequest, { type: 'apply' }>): void {
    const { context, data, claims, invalidator, replicaReads, batchExecution, scan, failovers } = this.#parts
    const { from, clock } = envelope
    const reply = (message: PeerReply) => this.#reply(requestId, from, message)
    if (request.type === 'command') this.#serveCommand(request, clock, forwardedBy(from), reply)
    else if (request.type === 'commands') batchExecution.serve(request, clock, forwardedBy(from), reply)
    else if (request.type === 'claim') this.#serveClaim(request, from, reply)
    else if (request.type === 'follow') reply(data.followers.serve(request, envelope))
    else if (request.type === 'permit') reply(replicaReads.handlePermit(request, envelope))
    else if (request.type === 'invalidate' || request.type === 'missed-invalidations') reply(invalidator.serve(request))
    else if (request.type === 'scan') reply(scan.serve(request))
    else if (request.type === 'announce') {
      if (request.tokens.size === 0) context.effects.push({ type: 'prepare-ring', without: from })
      failovers.announced(request.tokens, from)
      claims.handleAnnouncement(request.tokens, from)
      reply({ type: 'noted' })
    } else {
      if (request.type === 'compare') failovers.announced(tokensIn(request.digests), from)
      else if (request.type === 'verify') failovers.announced(request.tokens, from)
      const served = data.peerRequests.serve(request, from)
      reply(served)
      if (served.type === 'records')
        context.effects.push({ type: 'free', bytes: new Uint8Array(served.records.buffer) })
    }
  }

  #serveClaim(claim: PeerRequest & { type: 'claim' }, from: string, reply: (reply: PeerReply) => void): void {
    const { permits, claims } = this.#parts
    if (permits.isAnyBlocked(claim.tokens)) permits.afterReply(() => this.#serveClaim(claim, from, reply))
    else claims.handleClaim(claim, from, reply)
  }

  #serveCommand(
    { command, failover, hedge, guard, inDoubtMs, isOrphaned }: PeerRequest & { type: 'command' },
    sentAt: Version,
    sender: Sender,
    reply: (reply: PeerReply) => void,
  ): void {
    const { context } = this.#parts
    const done = new DeferredResult()
    done.deliverTo({
      succeed: ({ outcome }) => {
        reply({ type: 'outcome', outcome })
        // Free a large value after the reply is sent. Only a read's value is a copy; a write's may be saved to
        // answer retries.
        if (command.type === 'get' && outcome.type === 'hit' && outcome.value.length > answerBytesMax)
          context.effects.push({ type: 'free', bytes: outcome.value })
      },
      fail: (error) => reply({ type: 'refused', error }),
    })
    const { now, wallMs, slowLog } = context
    const sinceUs = slowLog.executedUs
    try {
      const view = NodeCommand.of(command)
      const sentAtMs = now - context.clock.agoMs(sentAt, wallMs)
      if (view.sequence !== 0) view.dueAt = sentAtMs + view.leftMs
      view.inDoubtSince = inDoubtMs === undefined ? undefined : sentAtMs - inDoubtMs
      if (isOrphaned) view.receiver = 'ended'
      if (guard !== undefined) view.guard = { version: guard.version, lateAt: sentAtMs + guard.leftMs }
      const executed = this.#parts.execute(view, hedge ? 'hedge' : failover ? 'failover' : 'forwarded', done)
      if (executed === undefined) done.startTimer(slowLog, view, sender)
      else if (executed !== HIT_IN_SINK) {
        logIfExecutedLong(slowLog, view, sender, sinceUs)
        done.succeed(executed)
      }
    } catch (error) {
      if (!(error instanceof RingholdError)) throw error
      done.fail(error)
    }
  }
}

function tokensIn(digests: readonly TokenDigest[]): TokenSet {
  return TokenSet.of(digests.map(({ token }) => token))
}
