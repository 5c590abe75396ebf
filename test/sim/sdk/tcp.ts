/**
 * A simulated TCP connection between a client and a node, under the faults of ../replication/network.ts. Each direction
 * keeps its order and loses nothing:
 *
 *       a cut or a lost packet    delays the data until a retransmission gets through, even if its sender has closed
 *       a reset                   breaks the connection at both ends
 *       a process that has ended  resets the connection, unless its host is silent
 */
import type { SimNode } from '../replication/sim-node.ts'
import { between, type Random } from '../replication/streams.ts'
import type { World } from '../replication/world.ts'
import type { VirtualTime } from './virtual-time.ts'

const retransmitMs = 200
/** The share of writes that arrive in two reads. */
const splitShare = 0.1
const poisonByte = 0xdb

export interface TcpWorld extends World {
  readonly time: VirtualTime
  /** The share of the clients' writes and reads that break their connection, besides the resets of all links. */
  readonly clientResets: number
}

export interface Ends {
  readonly world: TcpWorld
  readonly client: string
  readonly host: string
  readonly random: Random
}

export class TcpConnection {
  /** The process that has accepted the connection. */
  node: SimNode | undefined
  onClientReset: (code: 'ECONNREFUSED' | 'ECONNRESET') => void = () => {}
  onNodeReset: () => void = () => {}
  readonly #ends: Ends
  readonly #there: Pipe
  readonly #back: Pipe
  #isReset = false

  constructor(ends: Ends) {
    this.#ends = ends
    this.#there = new Pipe(ends, ends.client, ends.host)
    this.#back = new Pipe(ends, ends.host, ends.client)
  }

  /** Sends something that the node's process handles. */
  toNode(handle: (node: SimNode) => void): void {
    this.#there.send(() => {
      const current = this.#ends.world.named(this.#ends.host)
      if (this.#isReset || current?.condition === 'silent') return
      if (this.node === undefined && current?.isRunning) this.#accept(current)
      const { node } = this
      if (node === undefined) this.reset('ECONNREFUSED')
      else if (!node.isRunning || this.#breaks()) this.reset()
      else node.serve(() => handle(node))
    })
  }

  /** Sends something that the client handles. */
  toClient(handle: () => void): void {
    if (this.#isReset) return
    if (this.#breaks()) this.reset()
    else this.#back.send(() => this.#ends.world.time.enter(handle))
  }

  /** Returns copies of written bytes, in the pieces in which they will be read. */
  piecesOf(bytes: Uint8Array): Buffer[] {
    const { random } = this.#ends
    const copy = Buffer.from(bytes)
    if (copy.length < 2 || random() >= splitShare) return [copy]
    const at = 1 + Math.floor(random() * (copy.length - 1))
    return [copy.subarray(0, at), copy.subarray(at)]
  }

  /** Breaks the connection at the node's end. The client notices that after the data that is on its way. */
  reset(code: 'ECONNREFUSED' | 'ECONNRESET' = 'ECONNRESET'): void {
    if (this.#isReset) return
    this.release()
    this.node?.serveLater(0, () => this.onNodeReset())
    this.#back.send(() => this.#ends.world.time.enter(() => this.onClientReset(code)))
  }

  /** Ends the node's part in the connection. */
  release(): void {
    this.#isReset = true
    this.node?.broken.delete(this.#onProcessEnd)
  }

  readonly #onProcessEnd = (): void => this.reset()

  #accept(node: SimNode): void {
    this.node = node
    node.broken.add(this.#onProcessEnd)
  }

  #breaks(): boolean {
    const { world, random } = this.#ends
    const share = world.network.resets + world.clientResets
    return share > 0 && random() < share
  }
}

/** Lets a reader use a piece, and then overwrites it, because real sockets reuse their read buffers. */
export function lend(piece: Uint8Array, read: (piece: Uint8Array) => void): void {
  read(piece)
  piece.fill(poisonByte)
}

/** One direction of a connection. */
class Pipe {
  readonly #ends: Ends
  readonly #link: string
  readonly #onTheWay: (() => void)[] = []
  #lastArrival = 0
  /** The number of deliveries that would have arrived but for a cut. */
  #held = 0

  constructor(ends: Ends, from: string, to: string) {
    this.#ends = ends
    this.#link = `${from}>${to}`
  }

  send(deliver: () => void): void {
    const { world, host, random } = this.#ends
    const { network, schedule, plan } = world
    let ms = between(random, network.slow.get(host) ?? plan.latencyMs)
    while (network.loss > 0 && random() < Math.min(0.9, network.loss)) ms += retransmitMs
    this.#lastArrival = Math.max(this.#lastArrival, schedule.now + ms)
    this.#onTheWay.push(deliver)
    schedule.at(this.#lastArrival, this.#arrive)
  }

  readonly #arrive = (): void => {
    const { network, schedule } = this.#ends.world
    if (this.#held === 0 && !network.cuts.has(this.#link)) this.#onTheWay.shift()?.()
    else if (this.#held++ === 0) schedule.after(retransmitMs, this.#retransmit)
  }

  readonly #retransmit = (): void => {
    for (; this.#held > 0; this.#held--) this.#ends.world.schedule.after(0, this.#arrive)
  }
}
