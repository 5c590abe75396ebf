/** TLS for the Redis port, with the same certificates and rules as the client port. */
import type { Socket } from 'node:net'
import { createServer } from 'node:tls'
import { tcpSockets } from '../net/abort-socket.ts'
import { handshakeFailureListener, type TlsOptions } from '../net/tls-server.ts'
import { useSmallTlsWrites } from '../runtime/tuning/small-tls-writes.ts'

/** The first byte of a TLS handshake record (RFC 8446 §5.1). */
const handshakeByte = 0x16

/**
 * Returns a function that takes a new connection, and passes it to `serve` once it is secure. A plaintext client is
 * served only while TLS is optional, and otherwise gets an error that it can read.
 */
export function tlsAcceptor(
  options: TlsOptions,
  handshakeMs: number,
  serve: (socket: Socket) => void,
): (socket: Socket) => void {
  const { certificates, isMutual, isOptional } = options
  const tlsOptions = { ...certificates.options, requestCert: isMutual, rejectUnauthorized: isMutual }
  const byAddresses = new Map<string, Socket>()
  const server = createServer({ ...tlsOptions, handshakeTimeout: handshakeMs }, (secure) => {
    const tcp = byAddresses.get(addressesOf(secure))
    if (tcp === undefined) return void secure.destroy()
    tcpSockets.set(secure, tcp)
    useSmallTlsWrites(secure)
    serve(secure)
  })
  const beginHandshake = (socket: Socket): void => {
    const addresses = addressesOf(socket)
    byAddresses.set(addresses, socket)
    socket.once('close', () => byAddresses.get(addresses) === socket && byAddresses.delete(addresses))
    server.emit('connection', socket)
  }
  server.on('tlsClientError', handshakeFailureListener(options))
  certificates.onChange(() => server.setSecureContext(certificates.options))
  return (socket) => {
    const deadline = setTimeout(() => socket.destroy(), handshakeMs)
    socket.once('close', () => clearTimeout(deadline))
    socket.once('readable', () => {
      const first: Buffer | null = socket.read()
      if (first === null) socket.destroy()
      else if (first[0] !== handshakeByte && !isOptional)
        socket.resume().end('-ERR this port requires TLS; use a URL that starts with rediss://\r\n')
      else {
        clearTimeout(deadline)
        socket.unshift(first)
        if (first[0] === handshakeByte) beginHandshake(socket)
        else serve(socket)
      }
    })
  }
}

/** Returns a string that identifies a TCP connection of this port. */
function addressesOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`
}
