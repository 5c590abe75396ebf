/** Recognizes the mistakes in a client's settings that are behind a failed connection. */

/** The code of the error with which a connection fails if the `tls` function gives it no options. */
export const tlsFunctionCode = 'ERR_TLS_FUNCTION'

/** A node does not tell a client why it refuses its certificate. */
const refusedCertificateAdvice =
  "If you have set one, it may have expired, its file may lack the intermediate CA, or the node's CA file may lack its root CA. The node's log has the reason."

/** The advice for a failed TLS handshake, by the error code of Node.js. */
const tlsAdvice: readonly (readonly [code: RegExp, advice: string])[] = [
  [
    /SELF_SIGNED_CERT|^UNABLE_TO_(GET_ISSUER_CERT|VERIFY_LEAF_SIGNATURE)|^CERT_SIGNATURE_FAILURE$/,
    "Set `tls.ca` to the root certificate authority (CA) of the nodes' certificates; an intermediate CA is not enough.",
  ],
  [/CERT_ALTNAME_INVALID$/, "Use a host name that the node's certificate lists, or add this one to the certificate."],
  [/^CERT_(HAS_EXPIRED|NOT_YET_VALID)$/, "Renew the node's certificate or its CA, or correct this machine's clock."],
  [
    /^ERR_SSL_(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG)$/,
    'This port does not use TLS; write its address with http://.',
  ],
  [
    /_ALERT_(CERTIFICATE_REQUIRED|UNKNOWN_CA|BAD_CERTIFICATE)$/,
    `Either the address is a peer port, or the node requires a client certificate from its CA in \`tls.cert\` and \`tls.key\`. ${refusedCertificateAdvice}`,
  ],
  [new RegExp(`^${tlsFunctionCode}$`), 'Make the `tls` function return options such as { ca, cert, key }.'],
]

/** The error of a handshake. `caProblem` says why the client's CA file can verify no node, if that is so. */
interface HandshakeError {
  readonly caProblem?: string
}

const caAdviceStart = 'The CA file in `tls.ca` '

/** Returns advice if a TLS handshake has caused the error, and otherwise undefined. */
export function tlsAdviceOf(error: unknown): string | undefined {
  const { cause, caProblem } = (error ?? {}) as HandshakeError & { cause?: HandshakeError }
  const problem = cause?.caProblem ?? caProblem
  if (problem !== undefined) return `${caAdviceStart}${problem}.`
  const code = socketCodeOf(error)
  return tlsAdvice.find(([pattern]) => pattern.test(code))?.[1]
}

export function isTlsAdvice(advice: string): boolean {
  return advice.startsWith(caAdviceStart) || tlsAdvice.some(([, text]) => text === advice)
}

/** Returns advice on a failed request for the topology at `url`, or undefined if the node is probably just down. */
export function addressAdviceOf(error: unknown, url: string): string | undefined {
  if (!/^(UND_ERR_SOCKET|ECONNRESET|EPIPE|HPE_\w+)$/.test(socketCodeOf(error))) return tlsAdviceOf(error)
  // These ports close the connection without a reason, as does a node that stops, so the cause is a guess.
  return url.startsWith('https:')
    ? `If the node is running, the address is a peer port, or the node requires a client certificate in \`tls.cert\` and \`tls.key\`. ${refusedCertificateAdvice}`
    : 'Check the addresses in `nodes`: each must be the client port of a running node (7001 by default), not a Redis port.'
}

/** Returns whether a node has refused a request, or was refused by the client, because it belongs to another fleet. */
export function isOtherFleet(error: unknown): boolean {
  return [(error as { code?: unknown } | undefined)?.code, socketCodeOf(error)].includes('RINGHOLD_OTHER_FLEET')
}

/** Returns the code of the error's cause, or else its own. */
function socketCodeOf(error: unknown): string {
  const { cause, code } = (error ?? {}) as { cause?: { code?: unknown }; code?: unknown }
  return String(cause?.code ?? code)
}
