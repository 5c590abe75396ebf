/**
 * Finds the certificate authorities (CAs) that OpenSSL rejects as too weak, such as those with an RSA key of 1,024 bits.
 * OpenSSL checks the certificate file when it is loaded, but a CA only during a handshake. A node would therefore be
 * ready, and fail every handshake.
 */
import { X509Certificate } from 'node:crypto'
// Node.js 20 would fail on a named import of `getCACertificates`, before the node can say which version it needs.
import tls from 'node:tls'
import { certificatesOf, fileSettingOf, isTrustedBy, type TlsFiles, unusable } from './tls-files.ts'

const cure = 'use a CA with an elliptic curve of at least 256 bits or RSA of at least 2,048 bits'

/**
 * Throws RINGHOLD_BAD_CONFIG if the node's certificate chains through a weak CA. Returns a warning for each other weak
 * CA in the CA file.
 */
export function checkCaStrength({ cert, ca }: TlsFiles): string[] {
  const [own, ...intermediates] = certificatesOf(cert)
  // Without a CA file, OpenSSL completes the chain from NODE_EXTRA_CA_CERTS.
  const trusted = ca ? certificatesOf(ca) : tls.getCACertificates('extra').map((pem) => new X509Certificate(pem))
  const weak = weakIssuerOf(own, [...intermediates, ...trusted])
  if (weak !== undefined) throw unusable(`${fileSettingOf(cert)} chains through ${weak}; ${cure}`)
  if (ca === undefined) return []
  return trusted
    .flatMap((each) => weaknessOf(each) ?? [])
    .map((weak) => `${fileSettingOf(ca)} contains ${weak}, so the node refuses the certificates that it has signed`)
}

/** Describes a weak CA above a certificate, unless there is a chain without one, as a cross-signed CA can have. */
function weakIssuerOf(certificate: X509Certificate, cas: readonly X509Certificate[]): string | undefined {
  if (certificate.subject === certificate.issuer && certificate.verify(certificate.publicKey)) return undefined
  const issuers = cas.filter((each) => isTrustedBy(certificate, each))
  const others = cas.filter((each) => !issuers.includes(each))
  const found = issuers.map((issuer) => weaknessOf(issuer) ?? weakIssuerOf(issuer, others))
  return found.includes(undefined) ? undefined : found[0]
}

/** Describes a CA if it is too weak. OpenSSL decides that, because an operator can change its security level. */
function weaknessOf(ca: X509Certificate): string | undefined {
  try {
    tls.createSecureContext({ cert: ca.toString() })
    return undefined
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_SSL_EE_KEY_TOO_SMALL') return undefined
    return `the CA ${JSON.stringify(ca.subject)}, whose key is too weak for a TLS handshake`
  }
}
