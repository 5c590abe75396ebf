/**
 * Judges whether a CA file can verify a peer. OpenSSL accepts a certificate only if its chain ends in a self-signed root
 * from that file, so the intermediate CA that signed the certificate is not enough.
 */
import type { X509Certificate } from 'node:crypto'

type Pem = string | Uint8Array

/** Such a block has its own trust settings, which can make an intermediate CA the end of a chain. */
const trustedBlock = '-----BEGIN TRUSTED CERTIFICATE-----'

/** Why a CA file can verify no peer. */
export interface CaProblem {
  readonly reason: 'no-root' | 'root-expired' | 'root-not-yet-valid'
  /** The problem and what to do, in words that follow the file's name. */
  readonly text: string
}

/**
 * Returns why a CA file can verify no peer. Returns undefined if the file may work, or if it has no readable
 * certificate. `chain` is the certificate chain of a typical peer, if one is known. Only the certificates in the file
 * that lead up from it count then, unless there are none.
 */
export function checkCaFile(ca: Pem | readonly Pem[], nowMs: number, chain: Pem = ''): CaProblem | undefined {
  const text = [ca].flat().map(textOf).join('\n')
  if (text.includes(trustedBlock)) return undefined
  const all = certificatesIn(text)
  const related = issuersAmong(all, certificatesIn(textOf(chain)))
  const candidates = related.length > 0 ? related : all
  if (candidates.length === 0) return undefined
  const roots = candidates.filter(isSelfSigned)
  if (roots.length === 0) {
    const top = candidates.find((each) => !candidates.some((issuer) => each.checkIssued(issuer))) ?? candidates[0]
    return {
      reason: 'no-root',
      text: `lacks the root CA, without which it cannot verify a node; add the certificate of ${nameOf(top?.issuer)}, and its issuers up to the self-signed one`,
    }
  }
  const current = roots.filter(({ validTo }) => nowMs <= Date.parse(validTo))
  if (current.length === 0)
    return {
      reason: 'root-expired',
      text: 'has a root CA that has expired, so it cannot verify a node; add a valid root CA',
    }
  if (current.every(({ validFrom }) => nowMs < Date.parse(validFrom)))
    return {
      reason: 'root-not-yet-valid',
      text: 'has a root CA that is not valid yet, so it cannot verify a node; check the clock',
    }
  return undefined
}

/** Returns only the text of `checkCaFile`, for a message. */
export function caProblemOf(ca: Pem | readonly Pem[], nowMs: number, chain: Pem = ''): string | undefined {
  return checkCaFile(ca, nowMs, chain)?.text
}

/** Returns the problem of a CA file in which no certificate can be read, and otherwise undefined. */
export function unreadableCaOf(ca: Pem | readonly Pem[]): string | undefined {
  const text = [ca].flat().map(textOf).join('\n')
  if (text.includes(trustedBlock) || certificatesIn(text).length > 0) return undefined
  return 'has no readable certificate; use PEM in UTF-8, with its line breaks and without indentation'
}

/** Returns the trusted certificates that have signed a link of the chain, directly or through each other. */
function issuersAmong(trusted: readonly X509Certificate[], chain: readonly X509Certificate[]): X509Certificate[] {
  const reached = new Set(chain)
  // The loop also visits the certificates that it adds.
  for (const link of reached)
    for (const each of trusted) if (link.checkIssued(each) || link.raw.equals(each.raw)) reached.add(each)
  return trusted.filter((each) => reached.has(each))
}

/** `checkIssued` would not do, because it refuses a self-signed certificate that may not sign others. */
function isSelfSigned(certificate: X509Certificate): boolean {
  return certificate.subject === certificate.issuer
}

function certificatesIn(text: string): X509Certificate[] {
  const { X509Certificate } = process.getBuiltinModule('node:crypto')
  return (text.match(/-----BEGIN (X509 )?CERTIFICATE-----[^-]+-----END [^-]+-----/g) ?? []).flatMap((block) => {
    try {
      return new X509Certificate(block)
    } catch {
      return []
    }
  })
}

function nameOf(distinguishedName = ''): string {
  return JSON.stringify(distinguishedName.replaceAll('\n', ', '))
}

function textOf(pem: Pem): string {
  return typeof pem === 'string' ? pem : Buffer.from(pem).toString()
}
