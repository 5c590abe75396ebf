/**
 * A Socket.IO adapter, which connects the servers of an application's processes:
 *
 *      const io = new Server(httpServer, { adapter: createAdapter(client) })
 *
 * Socket.IO's own cluster adapter implements broadcasts, rooms and requests. This one carries its messages, on one
 * channel for each namespace, and the responses on one channel for each server.
 */
import { randomUUID } from 'node:crypto'
import {
  Adapter,
  type BroadcastOptions,
  type ClusterAdapterOptions,
  ClusterAdapterWithHeartbeat,
  type ClusterMessage,
  type ClusterResponse,
  MessageType,
} from 'socket.io-adapter'
import { timeoutMsMax } from '../call-options.ts'
import type { Ringhold } from '../client.ts'
import { badOption } from '../protocol/bad-option.ts'
import { RingholdError } from '../protocol/index.ts'
import { adapterAccessOf, optional } from '../pubsub/adapter-access.ts'
import { checkChannel, type PublishOptions } from '../pubsub/arguments.ts'
import { backgroundOptionsOf, GapMarkers, keepSubscribed } from './channels.ts'
import {
  aClient,
  aDuration,
  aFunction,
  aString,
  checkedOptions,
  checkValue,
  type OptionTable,
  sameAdvice,
} from './option-checks.ts'
import { type Envelope, emitterUid, pack, split, unpack } from './socket-io-messages.ts'
import { type CensusHost, failoverMs, Servers } from './socket-io-servers.ts'
import { warningsOf } from './warnings.ts'

export interface SocketIoOptions extends ClusterAdapterOptions {
  /** The start of every channel name. Applications that share a fleet need different ones. Default: 'socket.io'. */
  readonly prefix?: string | undefined
  /** Called with the name of a namespace whose sockets on this server may have missed a broadcast. */
  readonly onGap?: ((namespace: string) => unknown) | undefined
}

const optionTable: OptionTable = {
  subject: 'createAdapter',
  rules: {
    prefix: aString,
    onGap: aFunction,
    heartbeatInterval: aDuration(timeoutMsMax),
    heartbeatTimeout: aDuration(),
  },
  advice: {
    ...sameAdvice(['key', 'channelPrefix', 'streamName'], 'use `prefix`'),
    requestsTimeout: "use Socket.IO's `timeout(ms)` in each request",
  },
}

interface Namespace {
  readonly name: string
}

/** The function that `createAdapter` returns. */
export type SocketIoAdapterFactory = (namespace: Namespace) => Adapter

/** The parts of a namespace that the public type omits. */
interface FullNamespace extends Namespace {
  readonly server: object
  use?(middleware: (socket: unknown, next: () => void) => void): unknown
}

/** What the adapters of all namespaces of one server share. */
interface Shared {
  readonly client: Ringhold
  readonly options: SocketIoOptions
  readonly warn: (error: unknown) => void
  /** The random ID by which the server recognizes its own gap markers. */
  readonly id: string
  readonly markers: GapMarkers
}

/**
 * Returns the value for Socket.IO's `adapter` option.
 *
 * A failed publish is reported as a gap in the other processes. The adapter subscribes again when a revoked access
 * token is restored.
 *
 * - `heartbeatInterval` and `heartbeatTimeout` default to 5,000 and 10,000 ms.
 * - In an outage, `fetchSockets` and acknowledgements fail, and `serverCount` is `NaN`. A starting server waits two
 *   seconds for the others, so its calls can miss a server whose event loop is blocked for longer.
 * - `fetchSockets` and acknowledgements can time out if another server dies during the call or just before the call. If
 *   that server's connection stays open, as after a power failure, calls can time out until `heartbeatTimeout` has
 *   passed.
 * - A message may be as large as the client's `inFlightBytesMax`, and at most 256 MiB.
 */
export function createAdapter(client: Ringhold, options?: SocketIoOptions): SocketIoAdapterFactory
export function createAdapter(
  client: Ringhold,
  options: SocketIoOptions = {},
  third?: unknown,
): SocketIoAdapterFactory {
  checkValue(client, aClient, 'createAdapter')
  // The Redis adapter takes two clients before its options.
  if (aClient.accepts(options) || third !== undefined)
    throw badOption('`createAdapter` takes only one client; call `createAdapter(client, options)`')
  const checked = checkedOptions(options, optionTable)
  if (checked.prefix !== undefined) checkChannel(`${checked.prefix}:/`)
  const warn = warningsOf('the Socket.IO adapter')
  const sharedByServer = new WeakMap<object, Shared>()
  // Socket.IO calls this function with `new`, which an arrow function does not allow.
  function adapterOf(namespace: Namespace): Adapter {
    const { server } = namespace as FullNamespace
    const shared = sharedByServer.get(server) ?? {
      client,
      options: checked,
      warn,
      id: randomUUID(),
      markers: new GapMarkers(client),
    }
    sharedByServer.set(server, shared)
    return new RingholdAdapter(namespace as FullNamespace, shared)
  }
  return adapterOf
}

/** The messages that only say which servers exist. Their loss is no gap, and their order does not matter. */
const presenceTypes: readonly MessageType[] = [
  MessageType.INITIAL_HEARTBEAT,
  MessageType.HEARTBEAT,
  MessageType.ADAPTER_CLOSE,
]
const presenceOptions = { failOpen: false, [optional]: true }

class RingholdAdapter extends ClusterAdapterWithHeartbeat {
  readonly #shared: Shared
  readonly #channel: string
  readonly #servers: Servers
  readonly #publishOptions: PublishOptions
  readonly #abort = new AbortController()
  readonly #started: Promise<void>
  /** A request that waits until the other servers are known, and the messages behind it. */
  #held: (() => void)[] | undefined

  /** Subscribes at once, because Socket.IO 4.8.0 and 4.8.1 never call `init`. */
  constructor(namespace: FullNamespace, shared: Shared) {
    const { client, options, warn } = shared
    const { prefix = 'socket.io', heartbeatInterval = 5_000, heartbeatTimeout = 10_000 } = options
    super(namespace, { heartbeatInterval, heartbeatTimeout })
    this.#shared = shared
    this.#channel = `${prefix}:${namespace.name}`
    this.#servers = new Servers(this.#censusHost(), heartbeatTimeout)
    this.#publishOptions = backgroundOptionsOf(client)
    const { signal } = this.#abort
    // A lost response needs no report, because its request times out.
    const handlers = new Map([
      [this.#channel, ({ value }: { value: string }) => this.#receive(unpack(value), () => this.#reportGap())],
      [this.#channelOf(this.uid), ({ value }: { value: string }) => this.#receive(unpack(value), () => undefined)],
    ])
    const onGap = () => {
      this.#servers.noteGap()
      super.init()
      return this.#reportGap()
    }
    let hasStarted = false
    // Announce this server once it can hear the answers.
    this.#started = keepSubscribed(client, { handlers, signal, onGap, warn }).then(() => {
      hasStarted = true
      if (!signal.aborted) super.init()
    })
    // A socket that connected earlier, like the one that creates a dynamic namespace, would miss broadcasts.
    namespace.use?.((_socket, next) => (hasStarted ? next() : void this.#started.then(() => next())))
  }

  override init(): Promise<void> {
    return this.#started
  }

  override close(): void {
    this.#release()
    super.close()
    this.#abort.abort()
  }

  /**
   * Resolves to NaN if the servers are unknown, so that a broadcast's acknowledgement times out instead of looking
   * complete. Socket.IO would not handle a rejection.
   */
  override async serverCount(): Promise<number> {
    const failure = await this.#takeCensus()
    return failure === undefined || this.#servers.areKnown ? super.serverCount() : Number.NaN
  }

  override async fetchSockets(opts: BroadcastOptions): Promise<unknown[]> {
    if (opts.flags?.local) return Adapter.prototype.fetchSockets.call(this, opts)
    // The base class calls `serverCount`, which shares this census.
    const checked = this.#takeCensus().then((failure) => failure && Promise.reject(failure))
    const [sockets] = await Promise.all([super.fetchSockets(opts), checked])
    return sockets
  }

  override async serverSideEmit(packet: unknown[]): Promise<unknown> {
    const ack = packet.at(-1)
    if (typeof ack !== 'function') return super.serverSideEmit(packet)
    this.#holdUntilKnown()
    // A request that is not held stops waiting for the servers that the census finds dead.
    const census = this.#takeCensus()
    const checkedAck = (error: Error | null, responses: unknown[]) =>
      census.then((failure) => ack(failure ?? error, responses)).catch(this.#shared.warn)
    const send = () => super.serverSideEmit([...packet.slice(0, -1), checkedAck])
    return this.#held === undefined ? send() : void this.#held.push(send)
  }

  /** Resolves at once, because the base class delivers a broadcast to this server's own sockets only afterwards. */
  protected async doPublish(message: ClusterMessage): Promise<string> {
    if (presenceTypes.includes(message.type)) {
      this.#servers.expire()
      this.#shared.client.publish(this.#channel, pack(message), presenceOptions).catch(this.#report)
      return ''
    }
    if (message.type === MessageType.BROADCAST && message.data.requestId !== undefined) this.#holdUntilKnown()
    // The request of `fetchSockets` changes nothing, and its caller gets an error if it is lost.
    const onError = message.type === MessageType.FETCH_SOCKETS ? this.#report : this.#reportLoss
    const send = this.#prepare(this.#channel, message, onError)
    if (this.#held === undefined) send()
    else this.#held.push(send)
    return ''
  }

  protected async doPublishResponse(requester: string, response: ClusterResponse): Promise<void> {
    this.#prepare(this.#channelOf(requester), response, this.#report)()
  }

  /** Serializes a message, and returns a function that publishes it. */
  #prepare(channel: string, message: ClusterMessage | ClusterResponse, onError: (error: unknown) => void): () => void {
    try {
      const strings = split(message)
      return () => {
        for (const text of strings) this.#shared.client.publish(channel, text, this.#publishOptions).catch(onError)
      }
    } catch (error) {
      return () => onError(error)
    }
  }

  /** Returns the result of the application's `onGap`, if it calls that, so that a rejection is reported. */
  #receive(message: Envelope, onLoss: () => unknown): unknown {
    const { uid, nsp } = message
    if (uid === this.uid || nsp !== this.nsp.name) return undefined
    if (message.type === 'gap') return message.server === this.#shared.id ? undefined : onLoss()
    if (message.type === MessageType.ADAPTER_CLOSE) this.#servers.closed(uid)
    else if (uid !== emitterUid) {
      const assembly = this.#servers.heard(uid)
      if (message.type === 'part') {
        this.onMessage({ type: MessageType.HEARTBEAT, uid, nsp })
        const whole = assembly.add(message)
        // Parts within parts would defeat the limit on a message's size.
        return whole === 'incomplete' || whole?.type === 'part' ? onLoss() : whole && this.#receive(whole, onLoss)
      }
    }
    return this.onMessage(message as ClusterMessage)
  }

  /** Resolves to the error if the census fails. Closing is no failure, because `disconnect` handlers make requests. */
  #takeCensus(): Promise<Error | undefined> {
    return this.#servers.takeCensus().then(
      () => undefined,
      (error: Error) => (this.#abort.signal.aborted ? undefined : error),
    )
  }

  #holdUntilKnown(): void {
    this.#servers.expire()
    if (this.#servers.areKnown || this.#held !== undefined) return
    this.#held = []
    void this.#takeCensus().then(() => this.#release())
  }

  #release(): void {
    const held = this.#held ?? []
    this.#held = undefined
    for (const send of held) send()
  }

  #censusHost(): CensusHost {
    const { client } = this.#shared
    const nsp = this.nsp.name
    const options = { ...presenceOptions, timeoutMs: Math.max(failoverMs, adapterAccessOf(client).timeoutMs) }
    const publish = async (channel: string, type: MessageType.HEARTBEAT | MessageType.INITIAL_HEARTBEAT) => {
      await this.#started
      // A heartbeat after the farewell would make the other servers count this one again.
      this.#abort.signal.throwIfAborted()
      return client.publish(channel, pack({ type, uid: this.uid, nsp }), options)
    }
    return {
      uid: this.uid,
      announce: (isInitial) =>
        publish(this.#channel, isInitial ? MessageType.INITIAL_HEARTBEAT : MessageType.HEARTBEAT),
      probe: (uid) => publish(this.#channelOf(uid), MessageType.HEARTBEAT),
      isFleetAnswering: () => adapterAccessOf(client).isFleetAnswering(),
      remove: (uid) => void this.#receive({ type: MessageType.ADAPTER_CLOSE, uid, nsp }, () => undefined),
    }
  }

  #channelOf(uid: string): string {
    return `${this.#channel}#${uid}`
  }

  #reportGap(): unknown {
    return this.#shared.options.onGap?.(this.nsp.name)
  }

  /** Reports a failure as the client's `error` event if it is temporary, and otherwise as a process warning. */
  readonly #report = (error: unknown): void => {
    try {
      adapterAccessOf(this.#shared.client).failOpen(error)
    } catch {
      this.#shared.warn(error)
    }
  }

  /** Reports a failure here, and as a gap on the other servers. */
  readonly #reportLoss = (error: unknown): void => {
    const { markers, id: server, warn } = this.#shared
    if (error instanceof RingholdError && error.code === 'RINGHOLD_CLOSED') {
      const detail = 'the client was closed before a message reached the other servers'
      const advice = 'Close the server first, and give `client.close` a `timeoutMs` in which its queue can drain.'
      warn(new RingholdError('RINGHOLD_MESSAGES_MISSED', { detail, advice }))
      return
    }
    this.#report(error)
    markers.add(this.#channel, pack({ type: 'gap', uid: emitterUid, nsp: this.nsp.name, server }))
  }
}
