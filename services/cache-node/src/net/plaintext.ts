/**
 * Answers plaintext connections on a port that requires TLS. The health probes are served, because Docker's health
 * check and the kubelet have no client certificate. Every other request gets a readable HTTP error.
 *
 * The request line decides, before any HTTP parser sees the bytes. A probe then goes to an HTTP server of its own, which
 * offers no protocol upgrade and closes the connection after one request.
 */
import { createServer, type IncomingMessage, type RequestListener, type Server } from 'node:http'
import type { Socket } from 'node:net'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { rawProblem } from './problems.ts'

/** The possible beginnings of a health probe's request line, such as `GET /livez ` and `HEAD /readyz?`. */
const probeStarts = ['GET /livez', 'GET /readyz', 'HEAD /livez', 'HEAD /readyz'].flatMap((start) => [
  `${start} `,
  `${start}?`,
])
const probeStartBytesMax = Math.max(...probeStarts.map(({ length }) => length))

/** The plaintext connections that have sent a health probe. Each may send only one. */
const probed = new WeakSet<Socket>()

/**
 * Returns whether a request is a health probe sent without TLS to a TLS-only port. Its reply must reveal no details.
 */
export function isPlaintextProbe({ socket }: IncomingMessage): boolean {
  return probed.has(socket)
}

export interface PlaintextOptions {
  /** The name of this node. */
  readonly self: string
  /** The time in milliseconds after which a connection is closed, whatever it is doing. */
  readonly lifetimeMs: number
}

export class PlaintextConnections {
  readonly #options: PlaintextOptions
  readonly #probes: Server

  constructor(options: PlaintextOptions, routes: RequestListener) {
    this.#options = options
    this.#probes = createServer({ requireHostHeader: false }, (request, response) => {
      // Requests that are pipelined after the probe stay unanswered.
      if (probed.has(request.socket)) return
      probed.add(request.socket)
      response.setHeader('connection', 'close')
      response.once('finish', () => request.socket.destroySoon())
      routes(request, response)
    })
  }

  /** Takes over a connection. `received` holds the bytes that have already been read from it. */
  add(socket: Socket, received: Buffer): void {
    const deadline = setTimeout(() => socket.destroy(), this.#options.lifetimeMs)
    socket.once('close', () => clearTimeout(deadline))
    this.#dispatch(socket, received)
  }

  #dispatch(socket: Socket, received: Buffer): void {
    const start = received.toString('latin1', 0, probeStartBytesMax)
    if (probeStarts.some((probe) => start.startsWith(probe))) {
      socket.unshift(received)
      this.#probes.emit('connection', socket)
    } else if (probeStarts.some((probe) => probe.startsWith(start))) {
      socket.once('readable', () => {
        const more: Buffer | null = socket.read()
        if (more === null) socket.destroy()
        else this.#dispatch(socket, Buffer.concat([received, more]))
      })
    } else {
      const detail = 'this port requires TLS; use a URL that starts with https://'
      socket.resume().end(rawProblem(new RingholdError('RINGHOLD_BAD_REQUEST', { detail }), this.#options.self))
    }
  }
}
