/**
 * Tells nodes from clients by their TLS certificates. One certificate authority (CA) signs both kinds, but only a
 * node's certificate allows server authentication.
 *
 * A connecting node needs no check of its own, because TLS demands server authentication of the accepting side. Of the
 * connecting side, TLS demands only client authentication, so the accepting node makes the check in this file.
 */
import type { Socket } from 'node:net'
import { type DetailedPeerCertificate, TLSSocket } from 'node:tls'
import { RingholdError } from '@ringhold/sdk/internal/protocol'

/** The object identifiers of the extended key usages for TLS (RFC 5280 §4.2.1.12). */
const usageIds = { server: '1.3.6.1.5.5.7.3.1', client: '1.3.6.1.5.5.7.3.2' } as const

/** Returns whether extended key usages allow one side of TLS. A certificate without that extension allows both. */
export function allowsUsage(usages: readonly string[] | undefined, side: keyof typeof usageIds): boolean {
  return usages === undefined || usages.includes(usageIds[side])
}

/**
 * Returns the error with which to reject a peer's connection in a fleet that has its own CA, or undefined if the peer
 * has a node's certificate. A plaintext connection has no certificate, and the listener decides whether to allow it.
 */
export function certificateRefusal(socket: Socket): RingholdError | undefined {
  if (!(socket instanceof TLSSocket)) return undefined
  if (socket.authorized && allowsServers(socket.getPeerCertificate(true))) return undefined
  return new RingholdError('RINGHOLD_FORBIDDEN', {
    detail:
      'a peer needs a certificate from RINGHOLD_TLS_CA that allows server authentication; create one with `ringhold certs`, without --client',
  })
}

/** Returns whether a certificate and all its issuers allow server authentication. A root CA is its own issuer. */
function allowsServers(certificate: DetailedPeerCertificate): boolean {
  const issuer: DetailedPeerCertificate | undefined = certificate.issuerCertificate
  if (!allowsUsage(certificate.ext_key_usage, 'server')) return false
  return issuer === undefined || issuer === certificate || allowsServers(issuer)
}
