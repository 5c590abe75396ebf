/**
 * The client port of a simulated node. It wires the real sessions and the real executor together as
 * services/cache-node/src/listeners.ts does, and replaces only HTTP and the sockets.
 */
import type { IncomingMessage } from 'node:http'
import { defaultLimits, type RingholdError, type Topology } from '@ringhold/sdk/internal/protocol'
import type { NodeConfig } from '#node/config/config.js'
import { Accounts } from '#node/memory/accounts.js'
import { accountSizesFor } from '#node/memory/sizes.js'
import type { Transport } from '#node/net/client-reader.js'
import { fleetRefusal } from '#node/net/fleet-check.js'
import { LoopCounter } from '#node/net/time-slice.js'
import { Executor } from '#node/replication/executor.js'
import type { SessionHandler } from '#node/session/handler.js'
import { Session, type SessionOptions } from '#node/session/session.js'
import { topologyOf } from '#node/status.js'
import { fleetName } from '../replication/keys.ts'
import type { SimNode } from '../replication/sim-node.ts'
import type { World } from '../replication/world.ts'
import { lend, type TcpConnection } from './tcp.ts'

const memoryBytes = 64 * 2 ** 20
/** How long a write that no client awaits may wait for others. The value is the same as in production. */
const batchDelayMs = 2

/** Receives what a node sends on a stream. */
export interface StreamClient {
  onData(piece: Buffer): void
  onEnd(): void
}

export class ClientPort {
  /** Whether the node takes new connections. A leaving node stops that before it exits. */
  isListening = true
  readonly #world: World
  readonly #node: SimNode
  readonly #handler: SessionHandler
  readonly #loop = new LoopCounter()
  readonly #sessions = new Set<Session>()
  #ring: string

  constructor(world: World, node: SimNode) {
    this.#world = world
    this.#node = node
    this.#ring = node.ring.checksum
    const executor = new Executor({
      engine: node.engine,
      store: node.store,
      now: () => node.localNow,
      wallMs: () => node.wallMs,
      onEffects: (effects) => node.serveLater(effects === 'awaited' ? 0 : batchDelayMs, () => {}),
    })
    this.#handler = {
      self: node.name,
      limits: defaultLimits,
      accounts: new Accounts(accountSizesFor(memoryBytes)),
      execute: (command, origin, sink, receivedAt) => executor.begin(command, origin, sink, receivedAt),
      ahead: executor,
      watches: node.engine.watches,
      reportSilent: (name) => node.reportSilent(name),
      isServing: () => node.membership.readiness(node.localNow) === 'yes',
      ringChecksum: () => node.ring.checksum,
      onFault: (error) => world.oracle.breach(`a session of ${node.name} failed: ${(error as Error).stack}`),
    }
  }

  get topology(): Topology {
    const { name, ring, membership } = this.#node
    const config = { name, fleet: fleetName, copies: this.#world.plan.copies } as NodeConfig
    return topologyOf({ config, ring, view: membership.view, fleetIds: membership.fleetIds })
  }

  /** Returns the error with which the node refuses a request with these headers, if it does. */
  refusal(headers: Readonly<Record<string, string>>): RingholdError | undefined {
    return fleetRefusal({ headers } as IncomingMessage, this.#node.membership)
  }

  /** Starts a session on a connection that was upgraded. */
  accept(tcp: TcpConnection, client: StreamClient): NodeSocket {
    const node = this.#node
    const socket = new NodeSocket(tcp, client, (transport) => {
      const options = { handler: this.#handler, transport, loop: this.#loop, now: () => node.localNow }
      return new VirtualSession(options, node)
    })
    const { session } = socket
    this.#sessions.add(session)
    session.sendHello()
    return socket
  }

  viewChanged(): void {
    const { checksum } = this.#node.ring
    if (checksum === this.#ring) return
    this.#ring = checksum
    for (const session of this.#sessions) session.notifyRingChange(checksum)
  }

  close(): void {
    this.isListening = false
    for (const session of this.#sessions) session.sendGoodbye()
  }
}

/** A session whose next event-loop iteration is in virtual time. */
class VirtualSession extends Session {
  readonly #node: SimNode
  #isScheduled = false

  constructor(options: SessionOptions, node: SimNode) {
    super(options)
    this.#node = node
  }

  protected override workSoon(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#node.serveLater(0, () => {
      this.#isScheduled = false
      this.work()
    })
  }
}

/** The node's end of a stream. The client always reads, so its output is never full. */
export class NodeSocket implements Transport {
  readonly session: Session
  readonly #tcp: TcpConnection
  readonly #client: StreamClient
  /** What has arrived while the session was not reading. */
  readonly #unread: (() => void)[] = []
  #isPaused = false

  constructor(tcp: TcpConnection, client: StreamClient, sessionOn: (transport: Transport) => Session) {
    this.#tcp = tcp
    this.#client = client
    this.session = sessionOn(this)
    tcp.onNodeReset = () => this.session.disconnected()
  }

  onData({ buffer, byteOffset, length }: Buffer): void {
    this.#read(() => lend(new Uint8Array(buffer, byteOffset, length), (piece) => this.session.receive(piece, true)))
  }

  onEnd(): void {
    this.#read(() => this.session.finish())
  }

  onClose(): void {
    this.#read(() => {
      this.#tcp.release()
      this.session.disconnected()
    })
  }

  send(bytes: Uint8Array): boolean {
    for (const piece of this.#tcp.piecesOf(bytes)) this.#tcp.toClient(() => this.#client.onData(piece))
    return true
  }

  isFull(): boolean {
    return false
  }

  sendProgress(): undefined {
    return undefined
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#tcp.node?.serveLater(0, () => this.#readUnread())
  }

  end(): void {
    this.#tcp.toClient(() => this.#client.onEnd())
  }

  destroy(): void {
    this.#tcp.reset()
  }

  #read(handle: () => void): void {
    this.#unread.push(handle)
    this.#readUnread()
  }

  #readUnread(): void {
    while (!this.#isPaused && this.#unread.length > 0) this.#unread.shift()?.()
  }
}
