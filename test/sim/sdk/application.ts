/** A simulated process with a real client. Only its clock, its randomness, its sockets and HTTP are replaced. */
import { EventEmitter } from 'node:events'
import type { Duplex } from 'node:stream'
import { tagHash } from '#node/store/tag-log.js'
import { Cache } from '#sdk/cache.js'
import { type ClientState, clientStateOf } from '#sdk/client-state.js'
import { Engine } from '#sdk/engine.js'
import { HotValues } from '#sdk/near-cache/hot-values.js'
import { type RingholdOptions, settingsOf } from '#sdk/options.js'
import { encodeTag, problemOf, RingholdError, type Topology } from '#sdk/protocol/index.js'
import { type ConnectionHost, openConnection } from '#sdk/transport/connection.js'
import type { HttpPool, PoolRequest, ResponseHandler } from '#sdk/transport/http-pools.js'
import type { Upgraded, UpgradeOptions } from '#sdk/transport/upgrade.js'
import { clientUrlOf, type SimNode } from '../replication/sim-node.ts'
import { type Random, streamOf } from '../replication/streams.ts'
import type { ClientPort, NodeSocket, StreamClient } from './client-port.ts'
import { lend, TcpConnection, type TcpWorld } from './tcp.ts'

export interface ApplicationWorld extends TcpWorld {
  portOf(node: SimNode): ClientPort
}

export interface ApplicationOptions extends Partial<RingholdOptions> {
  /** Whether every value is hot after its second read, however small it is. */
  readonly isEager?: boolean
}

/** The options of clients that send the versions of their values, and must still pass the checks of plain reads. */
export const checking = {
  'a near cache that is never stale': { nearCache: { ttlMs: 0 } },
  'hot values': { nearCache: undefined, isEager: true },
} as const satisfies Record<string, ApplicationOptions>

export class Application {
  readonly name: string
  readonly engine: Engine
  readonly state: ClientState
  readonly cache: Cache
  /** The bytes that the client has sent and received on its streams. */
  bytes = 0
  /** The number of working connections that the client has closed. */
  replacedConnections = 0
  /** Whether topology requests get the previous answer again. */
  ignoresTopology = false
  /** Whether tag invalidations are refused before they reach a node's store. */
  failsInvalidations = false
  invalidationRequests = 0
  readonly #world: ApplicationWorld
  readonly #random: Random
  #topology: Topology | undefined

  constructor(world: ApplicationWorld, name: string, { isEager, ...options }: ApplicationOptions) {
    const { seed } = world.plan
    this.name = name
    this.#world = world
    this.#random = streamOf(seed, `links of ${name}`)
    const runtime = world.time.runtimeOf(streamOf(seed, name), world.clockOf(name))
    const poolOf = ({ url }: { url: string }): HttpPool => ({
      dispatch: (request, handler) => void this.#request(url, request, handler),
      close: async () => {},
      destroy: async () => {},
    })
    const upgrade = (url: string, given: UpgradeOptions) => this.#upgrade(url, given)
    const host: ConnectionHost = { runtime, upgrade, controlPool: poolOf, callPool: poolOf }
    // A busy wait would never end, because no virtual time passes during it.
    const settings = settingsOf({ nodes: world.seedNames.map(clientUrlOf), awakeUs: 0, ...options })
    this.engine = new Engine(settings, { runtime, openConnection: (given) => openConnection(given, host) })
    if (isEager)
      Object.assign(this.engine, {
        hot: new HotValues(settings.hotValuesBytesMax, { bytesMin: 0, binaryBytesMin: 0, reads: 2, skips: 0 }),
      })
    this.state = clientStateOf(this.engine)
    this.cache = new Cache(this.state, settings.cache, { nearCache: settings.nearCache })
  }

  #connect(url: string): TcpConnection {
    const host = new URL(url).hostname
    return new TcpConnection({ world: this.#world, client: this.name, host, random: this.#random })
  }

  /** Answers a topology request or a tag invalidation in one round trip, as on a connection that was kept alive. */
  #request(url: string, { path, headers }: PoolRequest, handler: ResponseHandler): void {
    const [, cache, tags = ''] = /^\/v1\/caches\/([^/]+)\/tags\/([^/]+)\/invalidate$/.exec(path) ?? []
    if (path !== '/v1/topology' && cache === undefined) throw new Error(`the simulated nodes have no route ${path}`)
    const tcp = this.#connect(url)
    if (cache !== undefined) this.invalidationRequests++
    const controller = { abort: () => {} }
    tcp.onClientReset = (code) => handler.onResponseError(controller, socketError(code))
    tcp.toNode((node) => {
      const port = this.#world.portOf(node)
      if (!port.isListening) return tcp.reset('ECONNREFUSED')
      const respond = (status: number, body?: object) => {
        tcp.toClient(() => {
          const type = status >= 400 ? 'application/problem+json' : 'application/json'
          handler.onResponseStart(controller, status, { 'content-type': type })
          if (body !== undefined) handler.onResponseData(controller, Buffer.from(JSON.stringify(body)))
          handler.onResponseEnd()
        })
        tcp.release()
      }
      const refuse = (error: RingholdError) => respond(error.status, problemOf(error, node.name))
      const refusal = port.refusal(headers)
      if (refusal !== undefined) refuse(refusal)
      else if (cache !== undefined && this.failsInvalidations) refuse(new RingholdError('RINGHOLD_RING_UNSETTLED'))
      else if (cache !== undefined) {
        const what = { cache, tags: tags.split(',').map((tag) => tagHash(encodeTag(decodeURIComponent(tag)))) }
        node.cut(what, (isDone) => (isDone ? respond(204) : refuse(new RingholdError('RINGHOLD_RING_UNSETTLED'))))
      } else {
        if (!(this.ignoresTopology && this.#topology)) this.#topology = port.topology
        respond(200, { ...this.#topology, node: node.name })
      }
    })
  }

  /** Opens a stream within two round trips. */
  #upgrade(url: string, { connectTimeoutMs, signal, headers = {} }: UpgradeOptions): Promise<Upgraded> {
    const world = this.#world
    const tcp = this.#connect(url)
    const socket = new ClientSocket(tcp, this, world)
    return new Promise((resolve) => {
      let isSettled = false
      const settle = (upgraded: Upgraded): void => {
        if (isSettled) return
        isSettled = true
        signal.removeEventListener('abort', onAbort)
        if (upgraded.type === 'upgraded') socket.open()
        else socket.destroy()
        resolve(upgraded)
      }
      const fail = (code: string): void => settle({ type: 'failed', error: socketError(code) })
      const onAbort = (): void => fail('ABORT_ERR')
      const answer = (node: SimNode): void => {
        const port = world.portOf(node)
        const problem = port.refusal(headers)
        if (!port.isListening) tcp.reset('ECONNREFUSED')
        else if (problem !== undefined)
          tcp.toClient(() => settle({ type: 'declined', error: problem, status: problem.status, problem }))
        else {
          const opened = { socket: socket as unknown as Duplex, head: new Uint8Array(0), listen: socket.listen }
          tcp.toClient(() => settle({ type: 'upgraded', knows: 0, headers: {}, ...opened }))
          socket.peer = port.accept(tcp, socket)
        }
      }
      signal.addEventListener('abort', onAbort)
      world.time.after(connectTimeoutMs, () => fail('ETIMEDOUT'))
      tcp.onClientReset = fail
      tcp.toNode(() => tcp.toClient(() => isSettled || tcp.toNode(answer)))
    })
  }
}

/** The client's end of a stream, with the members of a socket that `Stream` uses. Every write is accepted at once. */
class ClientSocket extends EventEmitter implements StreamClient {
  readonly writableLength = 0
  readonly errored = null
  writableEnded = false
  destroyed = false
  peer: NodeSocket | undefined
  readonly #tcp: TcpConnection
  readonly #application: Application
  readonly #world: TcpWorld
  #receive: (piece: Uint8Array) => void = () => {}
  #isWorking = false

  constructor(tcp: TcpConnection, application: Application, world: TcpWorld) {
    super()
    this.#tcp = tcp
    this.#application = application
    this.#world = world
  }

  readonly listen = (receive: (piece: Uint8Array) => void): void => {
    this.#receive = receive
  }

  open(): void {
    this.#isWorking = true
    this.#tcp.onClientReset = (code) => {
      this.#isWorking = false
      if (!this.destroyed) this.emit('error', socketError(code))
      this.destroy()
    }
  }

  onData(piece: Buffer): void {
    this.#application.bytes += piece.length
    if (!this.destroyed) lend(piece, this.#receive)
  }

  onEnd(): void {
    if (!this.destroyed) this.emit('end')
  }

  write(bytes: Uint8Array): void {
    if (this.writableEnded) {
      this.#world.time.after(0, () => this.destroyed || this.emit('error', socketError('ERR_STREAM_WRITE_AFTER_END')))
      return
    }
    this.#application.bytes += bytes.length
    for (const piece of this.#tcp.piecesOf(bytes)) this.#tcp.toNode(() => this.peer?.onData(piece))
  }

  end(): void {
    this.writableEnded = true
    this.#giveUp()
    this.#tcp.toNode(() => this.peer?.onEnd())
  }

  destroy(): void {
    if (this.destroyed) return
    this.destroyed = true
    this.#giveUp()
    this.#tcp.toNode(() => (this.peer === undefined ? this.#tcp.release() : this.peer.onClose()))
    this.#world.time.after(0, () => this.emit('close'))
  }

  #giveUp(): void {
    if (this.#isWorking && this.#tcp.node?.isParticipating) this.#application.replacedConnections++
    this.#isWorking = false
  }
}

function socketError(code: string): Error {
  return Object.assign(new Error(code), { code })
}
