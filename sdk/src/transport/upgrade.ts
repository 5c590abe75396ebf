/** Opens a stream with an HTTP/1.1 Upgrade request. By default it upgrades to the clients' binary protocol. */

import type { ClientRequest, IncomingHttpHeaders } from 'node:http'
import { request as httpsRequest } from 'node:https'
import type { Duplex } from 'node:stream'
import type { ConnectionOptions } from 'node:tls'
import { upgradeProtocol } from '../protocol/index.ts'
import { clearTimeout, setTimeout } from '../time/timers.ts'
import {
  canReuseReadBuffer,
  request as httpRequest,
  type Receive,
  ReusedBufferSocket,
} from '../tuning/reused-buffer-socket.ts'
import type { Credentials } from './credentials.ts'

/** An upgraded connection. `head` contains any bytes that arrived right after the upgrade response. */
export interface Opened {
  readonly socket: Duplex
  readonly head: Uint8Array
  /**
   * Registers the callback for incoming data. Call it in the same event-loop iteration in which the connection was
   * opened.
   */
  readonly listen: (receive: Receive) => void
}

/** The result of an attempt to open a stream. */
export type Upgraded =
  /** The upgrade succeeded. `knows` is the bit mask of capabilities in the node's `Ringhold-Knows` header. */
  | ({ readonly type: 'upgraded'; readonly knows: number; readonly headers: IncomingHttpHeaders } & Opened)
  /**
   * The server was reachable but did not upgrade, typically because it is a proxy that does not forward upgrades.
   * `status` is that of its response, if it sent one.
   */
  | { readonly type: 'declined'; readonly error: Error; readonly status?: number | undefined }
  | { readonly type: 'failed'; readonly error: Error }

export interface UpgradeOptions {
  readonly connectTimeoutMs: number
  readonly signal: AbortSignal
  /** The request path. Default: `/v1/stream`, the endpoint for clients. */
  readonly path?: string
  readonly protocol?: string
  readonly headers?: Readonly<Record<string, string>>
  /** Returns further headers that depend on the connection. It is called after the TLS handshake, if there is one. */
  readonly headersOf?: ((socket: Duplex) => Readonly<Record<string, string>>) | undefined
  /** TLS settings for an https URL: CA certificates, client certificate and key. Default: the CAs that Node trusts. */
  readonly tls?: TlsOptions | undefined
  /**
   * Whether to reuse the read buffer, so that a chunk is valid only until the receive callback returns. Ignored with
   * TLS. Default: false.
   */
  readonly reusesChunks?: boolean
}

/** The supported subset of the options of Node's `tls.connect`. */
export type TlsOptions = Pick<
  ConnectionOptions,
  'ca' | 'cert' | 'key' | 'passphrase' | 'servername' | 'rejectUnauthorized' | 'checkServerIdentity'
>

/** The error for a connection that was not established and upgraded within the connect timeout. */
class ConnectTimeout extends Error {
  readonly code = 'ETIMEDOUT'

  constructor(timeoutMs: number) {
    super(`no response within ${timeoutMs} ms`)
  }
}

/** Works like `upgrade`, and sends the client's access token. */
export async function upgradeWith(
  credentials: Credentials | undefined,
  url: string,
  options: UpgradeOptions,
): Promise<Upgraded> {
  try {
    const headers = (await credentials?.fresh()) ?? {}
    const upgraded = await upgrade(url, { ...options, headers: { ...credentials?.fleetHeaders, ...headers } })
    if (upgraded.type !== 'declined' || upgraded.status !== 401) return upgraded
    // The node rejected the access token, which may have been rotated in the meantime. Try once more if the `token`
    // function has a new one.
    const renewed = await credentials?.renewed(headers)
    if (renewed === undefined) return upgraded
    return await upgrade(url, { ...options, headers: { ...credentials?.fleetHeaders, ...renewed } })
  } catch (error) {
    return { type: 'failed', error: error as Error }
  }
}

/** Connects to a node and upgrades the connection. Never rejects; a failure is returned as a result. */
export function upgrade(url: string, options: UpgradeOptions): Promise<Upgraded> {
  const { connectTimeoutMs, signal, headersOf, path = '/v1/stream', protocol = upgradeProtocol } = options
  const target = new URL(path, url)
  const isTls = target.protocol === 'https:'
  let wire: ReusedBufferSocket | undefined
  return new Promise((resolve) => {
    const headers = { ...options.headers, connection: 'Upgrade', upgrade: protocol }
    const request: ClientRequest =
      options.reusesChunks && canReuseReadBuffer && !isTls
        ? httpRequest(target, {
            headers,
            signal,
            createConnection: ({ host, port }) => {
              wire = new ReusedBufferSocket({ host: String(host), port: Number(port) })
              return wire.socket
            },
          })
        : (isTls ? httpsRequest : httpRequest)(target, { agent: false, headers, signal, ...(isTls && options.tls) })
    let isConnected = false
    // The socket need not keep the process alive, because the deadline timers of the waiting commands do.
    request.on('socket', (socket) => {
      socket.unref()
      socket.once(isTls ? 'secureConnect' : 'connect', () => {
        isConnected = true
        if (headersOf === undefined) return
        for (const [name, value] of Object.entries(headersOf(socket))) request.setHeader(name, value)
        request.end()
      })
    })
    const timer = setTimeout(() => request.destroy(new ConnectTimeout(connectTimeoutMs)), connectTimeoutMs)
    timer.unref()
    const settle = (result: Upgraded) => {
      clearTimeout(timer)
      resolve(result)
    }
    request.on('upgrade', (response, socket, head) => {
      const { headers } = response
      if (headers.upgrade?.toLowerCase() === protocol) {
        socket.setNoDelay(true)
        socket.unref()
        const listen = (receive: Receive) => (wire === undefined ? socket.on('data', receive) : wire.listen(receive))
        settle({ type: 'upgraded', socket, head, listen, headers, knows: Number(headers['ringhold-knows'] ?? 0) })
      } else {
        socket.destroy()
        settle({
          type: 'declined',
          error: new Error(`the server upgraded to the unexpected protocol ${headers.upgrade}`),
        })
      }
    })
    request.on('response', (response) => {
      response.destroy()
      settle({
        type: 'declined',
        error: new Error(`the upgrade request was answered with status ${response.statusCode}`),
        status: response.statusCode,
      })
    })
    request.on('error', (error: NodeJS.ErrnoException) => {
      // Some proxies respond to an upgrade request by closing the connection.
      const isClosedByServer = isConnected && (error.code === 'ECONNRESET' || error.code?.startsWith('HPE_') === true)
      settle({ type: isClosedByServer ? 'declined' : 'failed', error })
    })
    if (headersOf === undefined) request.end()
  })
}
