/**
 * Push/pull: exchanges the full member list with one peer, in pages sorted by name. It runs when a node joins, when a
 * peer's digest still differs after broadcasts had time to spread, when a peer computed a different ring, and
 * periodically with a random peer.
 *
 *    this node                               peer
 *     │ records a…f, requests first page ──►  │      Each request carries this node's next page and requests the peer's
 *     │ ◄────────────────── records a…d       │      next page, until neither side has more. The peer keeps no state
 *     │ records g…k, requests after d    ──►  │      between pages, so a lost message only costs a retry.
 *     │ ◄────────────────── records e…m       │
 */
import type { Member } from '@ringhold/sdk/internal/membership'
import type { MembershipCore } from './core.ts'
import type { ExchangeOutcome } from './exchanges.ts'
import type { MessageBuilder } from './message-builder.ts'
import type { Gossip } from './messages/message.ts'
import { pushPullIntervalMs, spreadMs } from './settings.ts'

/** The result of a push/pull: the peer's record on success, or the outcome of the request that failed. */
export type PushPullResult =
  { readonly type: 'done'; readonly peer: Member } | { readonly type: 'failed'; readonly outcome: ExchangeOutcome }

export class PushPull {
  readonly #core: MembershipCore
  readonly #builder: MessageBuilder
  #running = false
  /**
   * When the next periodic push/pull is due, when the last one started, and when the member list last changed. These
   * times exclude pauses of this process (see `AwakeClock`).
   */
  #dueAt = 0
  #startedAt = Number.NEGATIVE_INFINITY
  #changedAt = 0

  constructor(core: MembershipCore, builder: MessageBuilder) {
    this.#core = core
    this.#builder = builder
  }

  /** Schedules the first periodic push/pull at a random offset. Called when the node has joined. */
  begin(): void {
    const { awake, random, settings, liveCount } = this.#core
    this.#dueAt = awake + random() * pushPullIntervalMs(settings, liveCount)
  }

  /**
   * Records when the local member list changed. While gossip spreads the change, differences from other nodes' lists
   * are expected and start no full exchange.
   */
  changed(): void {
    this.#changedAt = this.#core.awake
  }

  /**
   * Starts a push/pull if the digest of a peer's member list differs from the local digest. Call it after merging the
   * peer's gossip. Does nothing shortly after a membership change or another push/pull.
   */
  compare(peer: Member, digest: number): void {
    const { memberList, settings, liveCount, awake } = this.#core
    if (digest === memberList.digest) return
    const quietMs = spreadMs(settings, liveCount)
    if (awake - this.#changedAt < quietMs || awake - this.#startedAt < quietMs) return
    this.#core.log('debug', 'member lists differ; starting a push/pull', { peer: peer.name })
    this.#start(peer.urls.peer)
  }

  /** Starts a push/pull with the peer immediately, unless one started within the last `hintGapMs`. */
  hint(peerUrl: string): void {
    if (this.#core.awake - this.#startedAt >= this.#core.settings.hintGapMs) this.#start(peerUrl)
  }

  tick(): void {
    const { awake, settings, liveCount, peerOrder, memberList } = this.#core
    if (awake < this.#dueAt) return
    this.#dueAt = awake + pushPullIntervalMs(settings, liveCount)
    const [name] = peerOrder.next(1, memberList.live, (name) => memberList.livePeer(name) !== undefined)
    const peer = name === undefined ? undefined : memberList.livePeer(name)
    if (peer) this.#start(peer.urls.peer)
  }

  #start(peerUrl: string): void {
    if (this.#running) return
    this.#running = true
    this.#startedAt = this.#core.awake
    this.run(peerUrl, () => {
      this.#running = false
    })
  }

  /** Exchanges all pages of the member list with the peer at a URL. If `to` is given, the peer must have that name. */
  run(peerUrl: string, done: (result: PushPullResult) => void, to?: string): void {
    this.#step({ peerUrl, to, send: '', ask: '', done })
  }

  #step({ peerUrl, to, send, ask, done }: PushPullState): void {
    const { message, next } = this.#builder.page(send, ask, to)
    let isDone = false
    const sent = this.#core.send(peerUrl, message, (outcome) => {
      if (isDone) return
      isDone = true
      const reply = gossipOf(outcome)
      if (!reply) return done({ type: 'failed', outcome })
      const answered = reply.page?.after
      // Stop if the peer's cursor does not advance, because the exchange would otherwise never end.
      const askNext = ask !== undefined && answered !== undefined && answered > ask ? answered : undefined
      if (next === undefined && askNext === undefined) return done({ type: 'done', peer: reply.from })
      this.#step({ peerUrl, to, send: next, ask: askNext, done })
    })
    if (!sent) done({ type: 'failed', outcome: { type: 'failed' } })
  }
}

interface PushPullState {
  readonly peerUrl: string
  readonly to: string | undefined
  /**
   * The cursors for the next page to send and the next page to request. Each is the member name after which the page
   * starts, or undefined if there are no more pages.
   */
  readonly send: string | undefined
  readonly ask: string | undefined
  readonly done: (result: PushPullResult) => void
}

function gossipOf(outcome: ExchangeOutcome): Gossip | undefined {
  return outcome.type === 'reply' && outcome.message.type === 'gossip' ? outcome.message : undefined
}
