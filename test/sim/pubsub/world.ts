/**
 * Runs the real broker and its wire format on each process of a simulated fleet. A request behaves as on a TCP
 * connection: it waits while the network is partitioned or the receiver is frozen, fails after the link's timeout, and
 * can still arrive after that.
 */
import { isGone, type View } from '@ringhold/sdk/internal/membership'
import { Broker, type BrokerRequest } from '#node/pubsub/broker.js'
import type { BrokerResult } from '#node/pubsub/exchange.js'
import { type Grants, unrestrictedGrants } from '#node/pubsub/grants.js'
import type { Kind, Message, Publication, Subscriber } from '#node/pubsub/message.js'
import { type BrokerReply, peerProtocol } from '#node/pubsub/peer-protocol.js'
import { tickMs } from '#node/pubsub/remote-broker.js'
import { SimFleet, type SimProcess, urlOf } from '../fleet.ts'

const linkTimeoutMs = 6_000
const retransmitMs = 200

export interface SimNode {
  readonly process: SimProcess
  readonly broker: Broker
  readonly views: { readonly at: number; readonly view: View }[]
  /** Whether the node declines the protocol, like an unsupported version that has joined the ring. */
  isOld: boolean
}

export class Recorder implements Subscriber {
  readonly messages: Message[] = []
  readonly gapsAt: number[] = []
  confirmedAt: number | undefined
  readonly grants: Grants
  readonly #fleet: SimFleet

  constructor(fleet: SimFleet, grants = unrestrictedGrants) {
    this.grants = grants
    this.#fleet = fleet
  }

  get payloads(): string[] {
    return this.messages.map(({ payload }) => payload)
  }

  deliver(message: Message): void {
    this.messages.push(message)
  }

  gap(): void {
    this.gapsAt.push(this.#fleet.now)
  }
}

export function publication(channel: string, payload: string, more: Partial<Publication> = {}): Publication {
  return { channel, payload, contentType: '', isSharded: false, publisher: 0, term: 0, ...more }
}

export class World {
  readonly fleet: SimFleet
  readonly nodes: SimNode[] = []
  requests = 0

  /** Starts the named nodes, and runs until they know each other. */
  constructor(seed: number, names: readonly string[]) {
    this.fleet = new SimFleet({ seed, wire: false })
    this.fleet.onView = (process) => {
      const view = new Map(process.membership.view)
      this.#nodeOf(process)?.views.push({ at: this.fleet.now, view })
      this.#nodeOf(process)?.broker.viewChanged(view)
    }
    for (const name of names) this.start(name, names)
    this.until(() => this.fleet.agreed(names))
  }

  start(name: string, seeds: readonly string[]): SimNode {
    const process = this.fleet.start(name, { seeds: seeds.filter((seed) => seed !== name).map(urlOf) })
    let isScheduled = false
    const onWork = (): void => {
      if (isScheduled) return
      isScheduled = true
      this.#whenRunning(process, 0.1, () => {
        isScheduled = false
        for (const outgoing of broker.takeRequests()) this.#send(process, outgoing)
      })
    }
    const hasJoined = () => process.readiness !== 'joining'
    const broker = new Broker({ self: process, origin: this.nodes.length + 1, hasJoined, onWork })
    const tick = (): void => {
      broker.tick()
      onWork()
      this.#whenRunning(process, tickMs, tick)
    }
    tick()
    const node = { process, broker, views: [], isOld: false }
    this.nodes.push(node)
    return node
  }

  node(name: string): SimNode {
    return this.#nodeOf(this.fleet.process(name)) as SimNode
  }

  /** Returns whether a node had another process in its view as a live member at the given time. */
  wasLiveFor({ views }: SimNode, { process }: SimNode, time: number): boolean {
    const member = views.findLast(({ at }) => at <= time)?.view.get(process.name)
    return member?.instance === process.instance && !isGone(member.status)
  }

  /** Stops a node in the order of a planned restart. */
  stop({ process, broker }: SimNode): void {
    process.perform(process.membership.leave(process.clock.now()))
    broker.stop(() => {
      process.perform(process.membership.departed(process.clock.now()))
      this.fleet.schedule.after(20, () => process.kill())
    })
  }

  /** Subscribes without waiting for the confirmation. */
  beginSubscription({ broker }: SimNode, kind: Kind, name: string, grants?: Grants): Recorder {
    const recorder = new Recorder(this.fleet, grants)
    broker.subscribe(recorder, kind, [name], () => {
      recorder.confirmedAt = this.fleet.now
    })
    return recorder
  }

  subscribe(node: string, kind: Kind, name: string, grants?: Grants): Recorder {
    const recorder = this.beginSubscription(this.node(node), kind, name, grants)
    this.until(() => recorder.confirmedAt !== undefined)
    return recorder
  }

  publish(node: string, channel: string, payload: string, more: Partial<Publication> = {}): number {
    return this.result((done) => this.node(node).broker.publish(publication(channel, payload, more), done))
  }

  /** Runs until a call has passed its result to its callback. */
  result<Result>(call: (done: (result: Result) => void) => void): Result {
    const results: Result[] = []
    call((result) => results.push(result))
    this.until(() => results.length > 0)
    return results[0] as Result
  }

  until(holds: () => boolean): void {
    if (!holds() && this.fleet.msUntil(holds, 60_000) === undefined) throw new Error(`never true: ${holds}`)
  }

  #nodeOf(process: SimProcess | undefined): SimNode | undefined {
    return this.nodes.find((node) => node.process === process)
  }

  #send(from: SimProcess, { request, completed }: BrokerRequest): void {
    const { fleet } = this
    this.requests++
    let isOpen = true
    const complete = (result: BrokerResult): void => {
      if (isOpen) completed(result)
      isOpen = false
    }
    this.#whenRunning(from, linkTimeoutMs, () => complete('failed'))
    const url = fleet.processes.find(({ instance }) => instance === request.to)?.url as string
    const target = this.#nodeOf(fleet.byUrl.get(url)) as SimNode
    const isWanted = () => from.condition !== 'down' && (isOpen || fleet.random() < 0.9)
    this.#transmit(from, target.process, isWanted, () => {
      if (target.isOld || target.process.condition === 'down') this.#whenRunning(from, 1, () => complete('refused'))
      else {
        const reply = viaWire.reply(target.broker.receive(viaWire.request(request)))
        const deliver = () => this.#whenRunning(from, 0, () => complete(reply ?? 'refused'))
        this.#transmit(target.process, from, () => isOpen && target.process.condition !== 'down', deliver)
      }
    })
  }

  #transmit(from: SimProcess, to: SimProcess, isWanted: () => boolean, arrive: () => void, ms = 0): void {
    this.fleet.schedule.after(ms + this.fleet.latency(), () => {
      if (!isWanted()) return
      const isReachable = this.fleet.passes(from, to) && (to.condition === 'up' || to.condition === 'down')
      if (isReachable) arrive()
      else this.#transmit(from, to, isWanted, arrive, retransmitMs)
    })
  }

  #whenRunning(process: SimProcess, ms: number, run: () => void): void {
    this.fleet.schedule.after(ms, () => {
      if (process.condition === 'up') run()
      else if (process.condition === 'frozen') this.#whenRunning(process, 50, run)
    })
  }
}

const writer = peerProtocol.newWriter()
const reader = peerProtocol.newReader('RINGHOLD_BAD_REQUEST')

function transferred<Result>(read: () => Result): Result {
  reader.feed(writer.bytes)
  reader.next()
  const result = read()
  reader.next()
  writer.clear()
  return result
}

const viaWire = {
  request(request: BrokerRequest['request']) {
    writer.request(1, request)
    return transferred(() => reader.request())
  },
  reply(reply: BrokerReply) {
    writer.reply(1, reply)
    return transferred(() => reader.reply())
  },
}
