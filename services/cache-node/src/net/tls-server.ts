/**
 * An HTTP server that speaks TLS and looks at the first byte of each connection: whoever does not begin a handshake is
 * served all the same while a fleet changes over, and otherwise told so in words.
 *
 *      connection ─► first byte ─┬─► 0x16: handshake ─► HTTP
 *                                └─► any other: HTTP, or a problem
 */
import type { RequestListener, Server, ServerOptions } from 'node:http'
import { createServer, type Server as SecureServer } from 'node:https'
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { RingholdError } from '@ringhold/sdk/protocol'
import type { Certificates } from '../config/certificates.ts'
import { rawProblem } from './problems.ts'

export interface TlsOptions {
  readonly certificates: Certificates
  /** Whether the other side must show a certificate of the authority. */
  readonly isMutual: boolean
  /** Whether connections without TLS are taken too. */
  readonly isOptional: boolean
}

export interface TlsServerOptions extends TlsOptions {
  /** The name of this node. */
  readonly self: string
  readonly settings: ServerOptions
  /** How long a connection may take to begin, and to shake hands, in milliseconds. */
  readonly handshakeMs: number
}

/** The first byte of a record that begins a handshake (RFC 8446 §5.1). */
const handshakeByte = 0x16

/** newTlsServer makes a server that listens to nothing yet. */
export function newTlsServer(options: TlsServerOptions, listener: RequestListener): Server {
  const { certificates, isMutual, isOptional, self, settings, handshakeMs } = options
  const identity = { ...certificates.options, requestCert: isMutual, rejectUnauthorized: isMutual }
  const server = createServer({ ...settings, ...identity, handshakeTimeout: handshakeMs }, listener)
  certificates.onChange(() => server.setSecureContext(certificates.options))
  // It would be answered as a request that cannot be read, and there is nobody who could read that.
  server.removeAllListeners('tlsClientError').on('tlsClientError', (_error, socket: TLSSocket) => socket.destroy())
  const shakeHands = server.listeners('connection') as ((socket: Socket) => void)[]
  /** Connections without HTTP yet, by where they come from: Node closes those with HTTP by itself. */
  const early = new Map<string, Socket>()
  const closeIdle = server.closeIdleConnections.bind(server)
  server.closeIdleConnections = () => {
    closeIdle()
    for (const socket of early.values()) socket.destroy()
  }
  server.on('secureConnection', (socket) => early.delete(originOf(socket)))
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    const origin = originOf(socket)
    early.set(origin, socket)
    socket.once('close', () => early.delete(origin))
    const giveUp = () => socket.destroy()
    socket.on('error', giveUp)
    socket.setTimeout(handshakeMs, giveUp)
    socket.once('readable', () => {
      const first: Buffer | null = socket.read()
      if (first === null) return socket.destroy()
      if (first[0] !== handshakeByte && !isOptional) return socket.resume().end(rawProblem(noTls(), self))
      socket.setTimeout(0, giveUp).off('timeout', giveUp).off('error', giveUp)
      socket.unshift(first)
      if (first[0] !== handshakeByte) serve(server, socket)
      else for (const shake of shakeHands) shake.call(server, socket)
    })
  })
  return server
}

function originOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`
}

/** servingEvent is the event by which a server is given the connections that it speaks HTTP on. */
export function servingEvent(server: Server | SecureServer): 'connection' | 'secureConnection' {
  return 'setSecureContext' in server ? 'secureConnection' : 'connection'
}

/** serve has a server speak HTTP on a connection, from its next byte on. */
export function serve(server: Server | SecureServer, socket: Socket): void {
  server.emit(servingEvent(server), socket)
}

function noTls(): RingholdError {
  return new RingholdError('RINGHOLD_BAD_REQUEST', {
    detail: 'this port requires TLS; use a URL that starts with https://',
  })
}
