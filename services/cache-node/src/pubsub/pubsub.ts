/** The I/O layer of publish and subscribe. It connects the broker to the other nodes, and owns the subscribers' outboxes. */
import { randomInt } from 'node:crypto'
import { isGone, type Member, type View } from '@ringhold/sdk/internal/membership'
import type { FastifyBaseLogger } from 'fastify'
import type { Accounts } from '../memory/accounts.ts'
import type { Keyring } from '../peers/keyring.ts'
import { PeerLink } from '../peers/peer-link.ts'
import { PeerServer } from '../peers/peer-server.ts'
import { headersTo, misaddressed } from '../peers/replication-protocol.ts'
import { defaultReplicationSettings } from '../replication/settings.ts'
import type { SharedTimer } from '../runtime/shared-timer.ts'
import { Broker, type BrokerRequest } from './broker.ts'
import type { ExchangeRequest } from './exchange.ts'
import { Listings } from './listings.ts'
import { Outboxes } from './outboxes.ts'
import { type BrokerReply, peerProtocol } from './peer-protocol.ts'
import { tickMs } from './remote-broker.ts'

export interface PubSubOptions {
  readonly self: Pick<Member, 'name' | 'instance'>
  readonly fleet: string
  readonly accounts: Accounts
  readonly keyring: Keyring
  readonly logger: Pick<FastifyBaseLogger, 'debug'>
  readonly hasJoined: () => boolean
}

const linkTickMs = 1_000

export class PubSub {
  readonly broker: Broker
  readonly outboxes: Outboxes
  readonly listings: Listings
  readonly server: PeerServer<ExchangeRequest, BrokerReply>
  readonly #options: PubSubOptions
  /** The links by the instance id of the peer. A link connects only when it is used. */
  readonly #links = new Map<string, PeerLink<ExchangeRequest, BrokerReply>>()
  readonly #inFlight = new Map<number, BrokerRequest>()
  /** The clients that move to another node before this one stops. */
  readonly #movers = new Set<() => void>()
  readonly #onProblem = (err: Error): void =>
    this.#options.logger.debug({ err }, 'could not exchange messages with a peer')
  #onMoved: (() => void) | undefined
  #isLeaving = false
  #lastId = 0
  #isScheduled = false
  #stopTicks: (() => void)[] = []

  constructor(options: PubSubOptions) {
    const { self, fleet, accounts, keyring, hasJoined } = options
    this.#options = options
    this.outboxes = new Outboxes(accounts.output)
    this.broker = new Broker({ self, origin: randomInt(1, 2 ** 48), hasJoined, onWork: () => this.#sendSoon() })
    this.listings = new Listings(this.broker)
    this.server = new PeerServer({
      protocol: peerProtocol,
      pool: accounts.pool,
      keyring,
      refusal: ({ headers }) => misaddressed(headers, { fleet, name: self.name }),
      receive: (requestId, request) => this.server.answer(requestId, this.broker.receive(request)),
      onProblem: this.#onProblem,
    })
  }

  /** Whether a planned stop has begun. */
  get isLeaving(): boolean {
    return this.#isLeaving
  }

  start(timer: Pick<SharedTimer, 'every'>): void {
    this.#stopTicks = [
      timer.every(tickMs, () => {
        this.broker.tick()
        this.#send()
      }),
      timer.every(linkTickMs, () => {
        for (const link of this.#links.values()) link.tick()
      }),
    ]
  }

  viewChanged(view: View): void {
    const { self, fleet, accounts, keyring } = this.#options
    const gone = new Map(this.#links)
    for (const { name, instance, status, urls } of view.values()) {
      if (name === self.name || isGone(status) || gone.delete(instance)) continue
      const link = new PeerLink({
        url: urls.peer,
        protocol: peerProtocol,
        headers: headersTo({ fleet, name }),
        pool: accounts.pool,
        keyring,
        connectTimeoutMs: defaultReplicationSettings.requestTimeoutMs,
        onCompleted: (id, result) => {
          const request = this.#inFlight.get(id)
          this.#inFlight.delete(id)
          request?.completed(result.type === 'reply' ? (result.message ?? 'refused') : result.type)
        },
        onProblem: this.#onProblem,
      })
      this.#links.set(instance, link)
    }
    this.broker.viewChanged(view)
    for (const [instance, link] of gone) {
      this.#links.delete(instance)
      link.destroy()
    }
  }

  /**
   * Registers a client that can move to another node. `callback` is called when the node begins to stop, and the node
   * then waits until the returned function is called.
   */
  onLeaving(callback: () => void): () => void {
    const mover = (): void => callback()
    this.#movers.add(mover)
    if (this.#isLeaving) mover()
    return () => {
      if (this.#movers.delete(mover) && this.#movers.size === 0) this.#onMoved?.()
    }
  }

  /** Asks the registered clients to move to another node. */
  announceLeave(): void {
    this.#isLeaving = true
    for (const mover of [...this.#movers]) mover()
  }

  /** Resolves when the registered clients have moved, or after `msMax`. */
  async whenMoved(msMax: number): Promise<void> {
    if (this.#movers.size === 0) return
    let timer: NodeJS.Timeout | undefined
    await new Promise<void>((resolve) => {
      this.#onMoved = resolve
      timer = setTimeout(resolve, msMax)
    })
    clearTimeout(timer)
  }

  /** Resolves when the responsive peers have all of this node's messages, and know that no more follow. */
  handOver(): Promise<void> {
    return new Promise((resolve) => this.broker.stop(() => resolve()))
  }

  close(): void {
    for (const stop of this.#stopTicks) stop()
    this.broker.stop(() => {})
    this.viewChanged(new Map())
    this.server.destroy()
  }

  #sendSoon(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      this.#send()
    })
  }

  #send(): void {
    for (const outgoing of this.broker.takeRequests()) {
      this.#inFlight.set(++this.#lastId, outgoing)
      this.#links.get(outgoing.request.to)?.send(this.#lastId, outgoing.request)
    }
  }
}
