/**
 * Publish and subscribe for one node. It uses no clock and no sockets, so that the simulator can run it.
 *
 *      publish ─► this node's subscribers
 *              └► the queue of each peer that wants the channel ─► that node's subscribers ─► their number
 *
 * Nothing is stored or relayed. A node numbers the messages that it publishes, and tells each peer the last number that
 * it could not send. If the peer has not received that message, it reports a gap to its subscribers. A node that has
 * subscribers also sends heartbeats, so that it notices a peer that crashed with messages in its queue.
 */
import { isGone, type Member, type View } from '@ringhold/sdk/internal/membership'
import { RingholdError, selfChecks } from '@ringhold/sdk/internal/protocol'
import { hash32 } from '@ringhold/sdk/ring'
import { messageQueueBytesMax } from '../memory/sizes.ts'
import {
  type BrokerResult,
  type ExchangeReply,
  type ExchangeRequest,
  type Item,
  isQuery,
  type Progress,
} from './exchange.ts'
import { interestSlotOf } from './interest.ts'
import { awaitsKeyspaceNotifications } from './keyspace.ts'
import {
  checkName,
  checkPublication,
  type Kind,
  kinds,
  type Message,
  type Publication,
  type Subscriber,
} from './message.ts'
import { Operation, RemoteBroker } from './remote-broker.ts'
import { type OnEarly, Subscriptions } from './subscriptions.ts'

/** How many publishing nodes, and how many SDK clients that changed their connection, a node remembers. */
export const publishersMax = 16_384
/** A node handles the messages of one peer or connection until they have cost this much work, and then serves others. */
export const workPerSlice = 50_000
/** The ticks between two audits while poisoning is on. Each subscription adds one, to spread the cost. */
const auditTicks = 32

export interface BrokerOptions {
  /** This node's name, and the instance id of its process. */
  readonly self: Pick<Member, 'name' | 'instance'>
  /** A random integer that identifies this process in its messages. */
  readonly origin: number
  /** Returns whether the node has joined its fleet. */
  readonly hasJoined: () => boolean
  /** Called when there may be requests to send. The caller should soon call `takeRequests`. */
  readonly onWork: () => void
}

export interface BrokerRequest {
  readonly request: ExchangeRequest
  /** Must be called exactly once. */
  readonly completed: (result: BrokerResult) => void
}

export interface BrokerStats {
  /** The distinct channels, including shard channels, and the distinct patterns that have a subscriber on this node. */
  readonly channels: number
  readonly patterns: number
  readonly subscribers: number
  readonly subscriptions: number
  /** The messages that clients published through this node. */
  readonly published: number
  /** The messages that this node passed to subscribers, once for each subscription. */
  readonly delivered: number
  /** The messages that this node queued for other nodes, once for each node. */
  readonly forwarded: number
  /** The times that a subscriber was told that it may have missed a message. */
  readonly gaps: number
  /** The subscriptions that clients have made to keyspace notifications. */
  readonly keyspaceSubscriptions: number
}

export class Broker {
  readonly #options: BrokerOptions
  /** The other live members, by the instance id of their process. */
  readonly #peers = new Map<string, RemoteBroker>()
  readonly #subscriptions = new Subscriptions((slot) => {
    for (const peer of this.#peers.values()) peer.slotChanged(slot)
  })
  /** The highest sequence number of each origin that was delivered or reported as a gap. */
  readonly #received = new Map<number, number>()
  /** The highest term of each SDK client that has changed its connection. */
  readonly #terms = new Map<number, number>()
  /** The instance id of each member, by name, that went away while it may have kept publishing for local subscribers. */
  readonly #lost = new Map<string, string>()
  /** The subscribers whose connections have closed. Their pending confirmations are not reported. */
  readonly #removed = new WeakSet<Subscriber>()
  #sequence = 0
  #delivered = 0
  #forwarded = 0
  #keyspaceSubscriptions = 0
  #unauditedTicks = 0
  #isStopping = false

  constructor(options: BrokerOptions) {
    this.#options = options
  }

  /** A running total of the cost of deliveries and pattern matching, in units of about one delivery. */
  get work(): number {
    return this.#subscriptions.work
  }

  /** A non-zero hash of the processes whose messages reach this node. It is the same on nodes whose views agree. */
  get viewDigest(): number {
    let digest = hash32(this.#options.self.instance, 0)
    for (const [instance, peer] of this.#peers) if (!peer.hasLeft) digest ^= hash32(instance, 0)
    return digest >>> 0 || 1
  }

  get stats(): BrokerStats {
    const subscriptions = this.#subscriptions
    return {
      channels: subscriptions.topics('channel').size + subscriptions.topics('shard').size,
      patterns: subscriptions.topics('pattern').size,
      subscribers: subscriptions.subscribers,
      subscriptions: subscriptions.size,
      published: this.#sequence,
      delivered: this.#delivered,
      forwarded: this.#forwarded,
      gaps: subscriptions.gaps,
      keyspaceSubscriptions: this.#keyspaceSubscriptions,
    }
  }

  /**
   * Sends a message to its subscribers on all nodes. `done` gets their number when every responsive peer has delivered
   * it, which slows a publisher down to the speed of the nodes.
   */
  publish(publication: Publication, done: (receivers: number) => void): void {
    checkPublication(publication)
    this.#checkAvailable()
    const { channel, payload, contentType, isSharded, publisher, term } = publication
    const { origin } = this.#options
    const sequence = ++this.#sequence
    const message: Message = { channel, payload, contentType, isSharded, publisher, term, origin, sequence }
    const slot = interestSlotOf(isSharded ? 'shard' : 'channel', channel)
    const operation = new Operation(({ count }) => done(count))
    for (const peer of this.#peers.values()) {
      if (!peer.interest.wants(message, slot)) peer.skippedThrough = sequence
      else if (!peer.hasLeft) {
        peer.enqueue(message, operation)
        this.#forwarded++
      }
    }
    operation.count += this.#deliver(message, true)
    this.#begin(operation)
  }

  /**
   * Adds subscriptions, and calls `done` when every responsive peer knows them. Until then they get only this node's
   * own messages, each after a call of `onEarly`, and the subscriber must hold those back.
   */
  subscribe(
    subscriber: Subscriber,
    kind: Kind,
    names: readonly string[],
    done: () => void,
    onEarly: OnEarly = () => {},
  ): void {
    this.#checkReady()
    this.#subscriptions.add(subscriber, kind, names, onEarly)
    for (const name of names) if (awaitsKeyspaceNotifications(kind, name)) this.#keyspaceSubscriptions++
    this.#removed.delete(subscriber)
    const operation = new Operation(() => {
      if (this.#removed.has(subscriber)) return
      this.#subscriptions.confirm(subscriber, kind, names, onEarly)
      done()
    })
    for (const peer of this.#peers.values()) peer.confirm(operation, false)
    this.#begin(operation)
  }

  unsubscribe(subscriber: Subscriber, kind: Kind, name: string): void {
    this.#subscriptions.delete(subscriber, kind, name)
    this.#options.onWork()
  }

  /** Applies a subscriber's new grants. Returns false if its subscriptions exceed the limits of its new access token. */
  regrant(subscriber: Subscriber): boolean {
    this.#options.onWork()
    try {
      this.#subscriptions.regrant(subscriber)
      return true
    } catch (error) {
      if (error instanceof RingholdError) return false
      throw error
    }
  }

  /** Ends all subscriptions of a connection that has closed. */
  remove(subscriber: Subscriber): void {
    this.#removed.add(subscriber)
    for (const kind of kinds)
      for (const name of this.namesOf(subscriber, kind)) this.unsubscribe(subscriber, kind, name)
  }

  namesOf(subscriber: Subscriber, kind: Kind): string[] {
    return [...this.#subscriptions.namesOf(subscriber, kind)]
  }

  has(subscriber: Subscriber, kind: Kind, name: string): boolean {
    return this.#subscriptions.namesOf(subscriber, kind).has(name)
  }

  countOf(subscriber: Subscriber, kind: Kind): number {
    return this.#subscriptions.namesOf(subscriber, kind).size
  }

  /** Counts the subscriptions to each of the names on all responsive nodes. */
  count(kind: Kind, names: readonly string[], done: (counts: number[]) => void): void {
    for (const name of names) checkName(name)
    this.#checkAvailable()
    const counts = names.map((name) => this.#subscriptions.topics(kind).get(name)?.count ?? 0)
    const all = new Operation(() => done(counts))
    for (const [at, name] of names.entries()) {
      all.addPart()
      const one = new Operation(({ count }) => {
        counts[at] = (counts[at] as number) + count
        all.finishPart()
      })
      this.#ask({ kind, name }, one)
    }
    all.finishPart()
  }

  /** Lists the channels or patterns that have a subscriber on any responsive node. */
  list(kind: Kind, done: (names: string[]) => void): void {
    this.#checkAvailable()
    const names = new Set<string>()
    const operation = new Operation(() => {
      for (const name of this.#subscriptions.topics(kind).keys()) names.add(name)
      done([...names])
    })
    operation.names = names
    this.#ask({ kind, name: undefined }, operation)
  }

  /**
   * Calls `done` when every message that any node has published so far is delivered here, or reported as a gap. Its
   * argument is false if a peer did not answer, or this node is stopping.
   */
  flush(done: (isComplete: boolean) => void): void {
    const operation = new Operation(({ isComplete }) => {
      this.#subscriptions.reportWithheld()
      done(isComplete && !this.#isStopping)
    })
    for (const peer of this.#peers.values()) peer.confirm(operation, true)
    this.#begin(operation)
  }

  /** Refuses further calls, and sends the queued messages and a farewell, so that the peers do not report a gap. */
  stop(done: () => void): void {
    this.#isStopping = true
    const operation = new Operation(done)
    for (const peer of this.#peers.values()) peer.sayFarewell(operation)
    this.#begin(operation)
  }

  viewChanged(view: View): void {
    const gone = new Map(this.#peers)
    for (const { name, instance, status } of view.values()) {
      if (name === this.#options.self.name || isGone(status) || gone.delete(instance)) continue
      this.#peers.set(instance, new RemoteBroker(name, this.#subscriptions, this.#sequence))
      const lostInstance = this.#lost.get(name)
      // A process that returns reports its own lost messages. Its predecessor cannot, nor can those that stay away.
      if (this.#lost.delete(name) && (lostInstance !== instance || this.#lost.size > 0)) this.#subscriptions.reportGap()
    }
    for (const instance of gone.keys()) this.#peers.delete(instance)
    for (const [instance, peer] of gone) {
      const isReplaced = view.get(peer.name)?.instance !== instance && view.has(peer.name)
      if (peer.mayPublish && !isReplaced && this.#subscriptions.size > 0) remember(this.#lost, peer.name, instance)
      peer.close()
    }
    this.#options.onWork()
  }

  /** Must be called every `tickMs`, and followed by `takeRequests`. */
  tick(): void {
    this.#subscriptions.tick()
    for (const peer of this.#peers.values()) peer.tick()
    if (selfChecks.poisons && ++this.#unauditedTicks >= auditTicks + this.#subscriptions.size) this.audit()
  }

  /** For tests: recounts the subscriptions and the peers' queues, and reports each difference as a failed assertion. */
  audit(): void {
    this.#unauditedTicks = 0
    this.#subscriptions.audit()
    for (const peer of this.#peers.values()) peer.audit(this.#sequence)
  }

  takeRequests(): BrokerRequest[] {
    const { self, origin } = this.#options
    const requests: BrokerRequest[] = []
    for (const [to, peer] of this.#peers) {
      const part = peer.takeRequest()
      if (part === undefined) continue
      const completed = (result: BrokerResult): void => {
        if (this.#peers.get(to) !== peer) return
        // A gap must be known before subscriptions are confirmed, because it does not concern those.
        if (typeof result !== 'string') this.#noteLoss(result)
        peer.completed(result)
        if (typeof result !== 'string') peer.received(this.#received.get(result.origin) ?? 0, result)
        this.#options.onWork()
      }
      requests.push({ request: { ...part, from: self.instance, to, origin }, completed })
    }
    return requests
  }

  /** Handles a peer's request. Returns undefined if the request is meant for an earlier process of this node. */
  receive(request: ExchangeRequest): ExchangeReply | undefined {
    const { self, origin, onWork } = this.#options
    if (request.to !== self.instance) return undefined
    this.#noteLoss(request)
    const { counts, names } = this.#handle(request)
    const peer = this.#peers.get(request.from)
    if (peer === undefined) {
      const progress = { origin, lostThrough: 0, skippedThrough: 0, queuedThrough: 0, isFinal: false }
      return { ...progress, version: 0, counts, names }
    }
    peer.hasContact = true
    peer.interest.apply(request.interest)
    peer.received(this.#received.get(request.origin) ?? 0, request)
    // Calls wait for the peer again only after it has answered a request.
    if (request.lacksInterest || !peer.isAwaited) {
      peer.isDue = true
      onWork()
    }
    const { lostThrough, skippedThrough, queuedThrough, interest } = peer
    const isFinal = this.#isStopping && peer.isDrained
    return { origin, lostThrough, skippedThrough, queuedThrough, isFinal, version: interest.version, counts, names }
  }

  #handle({ origin, items }: ExchangeRequest): Pick<ExchangeReply, 'counts' | 'names'> {
    const subscriptions = this.#subscriptions
    const workEnd = subscriptions.work + workPerSlice
    const counts: number[] = []
    let names: string[] = []
    let received = this.#received.get(origin) ?? 0
    for (const item of items) {
      if (isQuery(item)) {
        const topics = subscriptions.topics(item.kind)
        if (item.name === undefined) names = [...topics.keys()]
        counts.push(item.name === undefined ? 0 : (topics.get(item.name)?.count ?? 0))
      } else {
        // A request can still arrive after its connection broke and the peer reported its messages as lost.
        counts.push(item.sequence > received ? this.#deliver(item, false) : 0)
        received = Math.max(received, item.sequence)
      }
      if (subscriptions.work > workEnd) break
    }
    remember(this.#received, origin, received)
    return { counts, names }
  }

  #noteLoss({ origin, lostThrough }: Progress): void {
    if (lostThrough <= (this.#received.get(origin) ?? 0)) return
    remember(this.#received, origin, lostThrough)
    this.#subscriptions.reportGap()
  }

  #deliver(message: Message, isOwn: boolean): number {
    const { publisher, term } = message
    const newestTerm = publisher === 0 ? term : (this.#terms.get(publisher) ?? 0)
    if (term > newestTerm) remember(this.#terms, publisher, term)
    const count = this.#subscriptions.deliver(message, term < newestTerm, isOwn)
    this.#delivered += count
    return count
  }

  #ask(query: Item, operation: Operation): void {
    for (const peer of this.#peers.values()) peer.enqueue(query, operation)
    this.#begin(operation)
  }

  #begin(operation: Operation): void {
    this.#options.onWork()
    operation.finishPart()
  }

  #checkReady(): void {
    if (this.#isStopping || !this.#options.hasJoined())
      throw new RingholdError('RINGHOLD_NOT_READY', { retryAfterMs: 100 })
  }

  #checkAvailable(): void {
    this.#checkReady()
    for (const { queuedBytes, isAwaited } of this.#peers.values())
      if (isAwaited && queuedBytes > messageQueueBytesMax)
        throw new RingholdError('RINGHOLD_OVERLOADED', { retryAfterMs: 100 })
  }
}

/** Sets a value, and drops the least recently set one if the map is full. */
function remember<Key, Value>(map: Map<Key, Value>, key: Key, value: Value): void {
  map.delete(key)
  map.set(key, value)
  if (map.size > publishersMax) map.delete(map.keys().next().value as Key)
}
