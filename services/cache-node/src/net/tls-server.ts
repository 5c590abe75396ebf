/**
 * An HTTPS server that detects plaintext clients by the first byte of each connection. They are served while a fleet
 * migrates to TLS, and otherwise may only send a health probe.
 *
 *      connection ─► first byte ─┬─► 0x16: TLS handshake ─► HTTP
 *                                └─► any other: plain HTTP, or plaintext.ts
 */
import type { RequestListener, Server, ServerOptions } from 'node:http'
import { createServer, type Server as SecureServer } from 'node:https'
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import type { Certificates } from '../config/certificates.ts'
import { useSmallTlsWrites } from '../runtime/tuning/small-tls-writes.ts'
import { tcpSockets } from './abort-socket.ts'
import { remoteEndOf } from './connection-limit.ts'
import { PlaintextConnections } from './plaintext.ts'

export interface TlsOptions {
  readonly certificates: Certificates
  /** Whether clients must present a certificate signed by the CA (mutual TLS). */
  readonly isMutual: boolean
  /** Whether plaintext connections are accepted too. */
  readonly isOptional: boolean
  /**
   * Called with OpenSSL's reason, such as CERT_HAS_EXPIRED, when a client's certificate is refused or missing. Node.js
   * closes the socket of a refused certificate first, so that its address is unknown.
   */
  readonly onRefusedCertificate?: ((reason: string, address: string | undefined) => void) | undefined
}

export interface TlsServerOptions extends TlsOptions {
  /** The name of this node. */
  readonly self: string
  readonly settings: ServerOptions
  /** The timeout in milliseconds for a connection's first byte, and again for its TLS handshake. */
  readonly handshakeMs: number
}

/** The first byte of a TLS handshake record (RFC 8446 §5.1). */
const handshakeByte = 0x16

/** Creates an HTTPS server that is not yet listening. */
export function newTlsServer(options: TlsServerOptions, listener: RequestListener): Server {
  const { certificates, isMutual, isOptional, self, settings, handshakeMs } = options
  const tlsOptions = { ...certificates.options, requestCert: isMutual, rejectUnauthorized: isMutual }
  const server = createServer({ ...settings, ...tlsOptions, handshakeTimeout: handshakeMs }, listener)
  certificates.onChange(() => server.setSecureContext(certificates.options))
  // Close the socket if the TLS handshake fails. By default, the client would get an HTTP error that it cannot read.
  server.removeAllListeners('tlsClientError').on('tlsClientError', handshakeFailureListener(options))
  const plaintext = new PlaintextConnections({ self, lifetimeMs: handshakeMs }, listener)
  const handshakeListeners = server.listeners('connection') as ((socket: Socket) => void)[]
  /**
   * The connections that have not finished the TLS handshake, by remote address and port. They are tracked so that a
   * shutdown can close them, because Node.js closes only connections that have completed the handshake.
   */
  const handshaking = new Map<string, Socket>()
  const closeIdle = server.closeIdleConnections.bind(server)
  server.closeIdleConnections = () => {
    closeIdle()
    for (const socket of handshaking.values()) socket.destroy()
  }
  server.prependListener('secureConnection', useSmallTlsWrites)
  server.on('secureConnection', (socket) => {
    const tcp = handshaking.get(remoteEndOf(socket))
    if (tcp !== undefined) tcpSockets.set(socket, tcp)
    handshaking.delete(remoteEndOf(socket))
  })
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    const origin = remoteEndOf(socket)
    handshaking.set(origin, socket)
    socket.once('close', () => handshaking.delete(origin))
    const giveUp = () => socket.destroy()
    socket.on('error', giveUp)
    socket.setTimeout(handshakeMs, giveUp)
    socket.once('readable', () => {
      const first: Buffer | null = socket.read()
      if (first === null) return socket.destroy()
      if (first[0] !== handshakeByte && !isOptional) return plaintext.add(socket, first)
      socket.setTimeout(0, giveUp).off('timeout', giveUp).off('error', giveUp)
      socket.unshift(first)
      if (first[0] !== handshakeByte) server.emit(servingEvent(server), socket)
      else for (const startHandshake of handshakeListeners) startHandshake.call(server, socket)
    })
  })
  return server
}

/** Returns the listener that closes the socket of a failed handshake, and reports a refused client certificate. */
export function handshakeFailureListener({
  onRefusedCertificate,
}: TlsOptions): (error: NodeJS.ErrnoException, socket: TLSSocket) => void {
  return ({ code }, socket) => {
    // The error of a refused certificate says only that the socket was closed.
    const reason = code === 'ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE' ? 'NO_CERTIFICATE' : socket.authorizationError
    if (reason) onRefusedCertificate?.(String(reason), socket.remoteAddress)
    socket.destroy()
  }
}

/** Returns the name of the event that hands a connection to the server's HTTP layer. */
export function servingEvent(server: Server | SecureServer): 'connection' | 'secureConnection' {
  return 'setSecureContext' in server ? 'secureConnection' : 'connection'
}
