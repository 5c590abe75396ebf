/**
 * A TCP connection that reads into one reusable buffer, so the receiver must copy what it needs before it returns. By
 * default, Node.js allocates 64 KiB for every socket read, however small, and passes it through a readable stream. With
 * few replies per read, that cost a tenth of the client's CPU time.
 */
import { connect, type Socket, type TcpNetConnectOpts } from 'node:net'

/** The size of the read buffer, which equals the default read size of Node.js. */
const readBytes = 65_536

/**
 * Whether the runtime supports a reusable read buffer. Deno and Bun have `onread`, but lose bytes that directly follow
 * an upgrade response.
 */
export const canReuseReadBuffer = !('deno' in process.versions || 'bun' in process.versions)

/** Handles a chunk of received bytes. The chunk is valid only until the function returns. */
export type Receive = (chunk: Uint8Array) => void

export class ReusedBufferSocket {
  readonly socket: Socket
  // Until `listen` is called, emit chunks as ordinary `data` events, which is where the Node.js HTTP client expects
  // them.
  #receive: Receive = (chunk) => this.socket.emit('data', Buffer.from(chunk))

  constructor(target: Pick<TcpNetConnectOpts, 'host' | 'port' | 'lookup'>) {
    const buffer = Buffer.allocUnsafeSlow(readBytes)
    const callback = (length: number) => {
      this.#receive(buffer.subarray(0, length))
      return true
    }
    this.socket = connect({ ...target, onread: { buffer, callback } })
  }

  /** Sends all further chunks to `receive` instead of emitting `data` events. */
  listen(receive: Receive): void {
    this.#receive = receive
  }
}

/**
 * Returns Node's own HTTP client for a URL's scheme, loaded on first use and without an `import`. Importing node:http
 * would also load Node's copy of undici for the module's WebSocket export, which costs 14 MiB of memory.
 */
export function builtinClientOf(url: string): Pick<typeof import('node:http'), 'Agent' | 'request'> {
  return url.startsWith('https:') ? process.getBuiltinModule('node:https') : process.getBuiltinModule('node:http')
}
