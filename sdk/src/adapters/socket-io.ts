/**
 * A Socket.IO adapter, which connects the servers of an application's processes:
 *
 *      const io = new Server(httpServer, { adapter: createAdapter(client) })
 *
 * Socket.IO's own cluster adapter implements broadcasts, rooms and requests. This one carries its messages, on one
 * channel for each namespace, and the responses on one channel for each server.
 */
import { Buffer } from 'node:buffer'
import {
  type Adapter,
  type ClusterAdapterOptions,
  ClusterAdapterWithHeartbeat,
  type ClusterMessage,
  type ClusterResponse,
} from 'socket.io-adapter'
import type { Ringhold } from '../client.ts'
import { warningsOf } from './warnings.ts'

export interface SocketIoOptions extends ClusterAdapterOptions {
  /** The start of every channel name. Applications that share a fleet need different ones. Default: 'socket.io'. */
  readonly prefix?: string | undefined
  /** Called with the name of a namespace whose sockets on this server may have missed a broadcast. */
  readonly onGap?: ((namespace: string) => unknown) | undefined
}

interface Namespace {
  readonly name: string
}

/** Returns the value for Socket.IO's `adapter` option. */
export function createAdapter(client: Ringhold, options: SocketIoOptions = {}): (namespace: Namespace) => Adapter {
  const warn = warningsOf('the Socket.IO adapter')
  // Socket.IO calls this function with `new`, which an arrow function does not allow.
  function adapterOf(namespace: Namespace): Adapter {
    return new RingholdAdapter(namespace, client, options, warn)
  }
  return adapterOf
}

class RingholdAdapter extends ClusterAdapterWithHeartbeat {
  readonly #client: Ringhold
  readonly #channel: string
  readonly #onGap: SocketIoOptions['onGap']
  readonly #warn: (error: unknown) => void
  readonly #abort = new AbortController()

  constructor(namespace: Namespace, client: Ringhold, options: SocketIoOptions, warn: (error: unknown) => void) {
    const { prefix = 'socket.io', onGap, heartbeatInterval = 5_000, heartbeatTimeout = 10_000 } = options
    super(namespace, { heartbeatInterval, heartbeatTimeout })
    this.#client = client
    this.#channel = `${prefix}:${namespace.name}`
    this.#onGap = onGap
    this.#warn = warn
  }

  /** Announces this server once it can hear the answers. */
  override async init(): Promise<void> {
    const { signal } = this.#abort
    const subscribe = (channel: string, onGap: () => unknown) =>
      this.#client.subscribe<string>(channel, ({ value }) => this.onMessage(unpack(value)), {
        signal,
        failOpen: true,
        onGap,
        onError: this.#warn,
      })
    const onGap = () => {
      super.init()
      return this.#onGap?.(this.nsp.name)
    }
    try {
      // A lost response needs no report, because its request times out.
      await Promise.all([subscribe(this.#channel, onGap), subscribe(`${this.#channel}#${this.uid}`, () => undefined)])
      if (!signal.aborted) super.init()
    } catch (error) {
      if (!signal.aborted) this.#warn(error)
    }
  }

  override close(): void {
    super.close()
    this.#abort.abort()
  }

  /** Resolves at once, because the base class delivers a broadcast to this server's own sockets only afterwards. */
  protected async doPublish(message: ClusterMessage): Promise<string> {
    void this.#send(this.#channel, message)
    return ''
  }

  protected doPublishResponse(requester: string, response: ClusterResponse): Promise<void> {
    return this.#send(`${this.#channel}#${requester}`, response)
  }

  async #send(channel: string, message: ClusterMessage | ClusterResponse): Promise<void> {
    try {
      await this.#client.publish(channel, pack(message), { failOpen: true })
    } catch (error) {
      this.#warn(error)
    }
  }
}

type Binary = [path: string[], base64: string]

/** Serializes a message as JSON, as Socket.IO does for its clients. Binary values are listed separately by path. */
function pack(message: unknown): string {
  const binaries: Binary[] = []
  const path: string[] = []
  const strip = (given: unknown): unknown => {
    if (typeof given !== 'object' || given === null) return given
    const bytes = bytesOf(given)
    if (bytes !== undefined) {
      binaries.push([[...path], bytes.toString('base64')])
      return null
    }
    if (typeof (given as { toJSON?: unknown }).toJSON === 'function') return given
    const stripAt = (key: string, value: unknown): unknown => {
      path.push(key)
      const stripped = strip(value)
      path.pop()
      return stripped
    }
    if (Array.isArray(given)) return given.map((value, at) => stripAt(String(at), value))
    return Object.fromEntries(Object.entries(given).map(([key, value]) => [key, stripAt(key, value)]))
  }
  return JSON.stringify([strip(message), binaries])
}

function bytesOf(value: object): Buffer | undefined {
  if (ArrayBuffer.isView(value)) return Buffer.from(value.buffer, value.byteOffset, value.byteLength)
  return value instanceof ArrayBuffer ? Buffer.from(value) : undefined
}

function unpack(packed: string): ClusterMessage {
  const [message, binaries] = JSON.parse(packed) as [ClusterMessage, Binary[]]
  for (const [path, base64] of binaries) {
    let holder = message as unknown as Record<string, unknown>
    for (const [at, key] of path.entries()) {
      // Follow only the message's own properties, so that a path cannot reach a prototype.
      if (!Object.hasOwn(holder, key)) throw new Error(`the message has no value at ${path.join('.')}`)
      if (at === path.length - 1) holder[key] = Buffer.from(base64, 'base64')
      else holder = holder[key] as Record<string, unknown>
    }
  }
  return message
}
