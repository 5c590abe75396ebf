/**
 * Reads a client's TLS files again, so that a new connection uses renewed ones. A tool may be halfway through replacing
 * them, so only usable contents replace the previous ones. The CA file and the pair of certificate and key are judged
 * separately.
 */
import type { X509Certificate } from 'node:crypto'
import { caProblemOf } from './ca-file.ts'

type FileName = 'ca' | 'cert' | 'key'

/** The contents of the files that a client has. */
export type TlsContents = Readonly<Partial<Record<FileName, Buffer>>>

/**
 * Returns the current contents of the files at the absolute `paths`. It keeps the CA or the pair of `last` if the files
 * are unchanged, unreadable or unusable, and never throws. `decode` converts a file's bytes to PEM in UTF-8.
 */
export function renewedTls(
  paths: Readonly<Partial<Record<FileName, string | undefined>>>,
  last: TlsContents,
  decode = (bytes: Buffer) => bytes,
): TlsContents {
  const renewed = (names: readonly FileName[], isUsable: (contents: TlsContents) => boolean) => {
    try {
      const contents: Partial<Record<FileName, Buffer>> = {}
      for (const name of names) {
        const bytes = reread(paths[name])
        const pem = bytes && decode(bytes)
        if (pem !== undefined && !last[name]?.equals(pem)) contents[name] = pem
      }
      return Object.keys(contents).length > 0 && isUsable({ ...last, ...contents }) ? contents : undefined
    } catch {
      return undefined
    }
  }
  return { ...last, ...renewed(['ca'], isUsableCa), ...renewed(['cert', 'key'], isUsablePair) }
}

/**
 * Returns the bytes of a readable, regular file. A pipe can be read only once, and opening it again could block forever.
 */
function reread(path: string | undefined): Buffer | undefined {
  const { readFileSync, statSync } = process.getBuiltinModule('node:fs')
  try {
    return path !== undefined && statSync(path).isFile() ? readFileSync(path) : undefined
  } catch {
    return undefined
  }
}

function isUsableCa({ ca }: TlsContents): boolean {
  return ca !== undefined && firstCertificateOf(ca) !== undefined && caProblemOf(ca, Date.now()) === undefined
}

/** It may also throw if the pair is not usable. */
function isUsablePair({ cert, key }: TlsContents): boolean {
  const own = cert && firstCertificateOf(cert)
  if (own === undefined || key === undefined) return false
  process.getBuiltinModule('node:tls').createSecureContext({ cert, key })
  const isCurrent = Date.parse(own.validFrom) <= Date.now() && Date.now() <= Date.parse(own.validTo)
  // `createSecureContext` accepts a key of another type than the certificate's.
  return isCurrent && own.checkPrivateKey(process.getBuiltinModule('node:crypto').createPrivateKey(key))
}

/**
 * Returns a file's first certificate, or undefined if it has none or a PEM block is incomplete. Throws if a certificate
 * is damaged. OpenSSL would silently ignore the rest of such a file.
 */
function firstCertificateOf(pem: Buffer): X509Certificate | undefined {
  const { X509Certificate } = process.getBuiltinModule('node:crypto')
  const text = pem.toString()
  const blocks = text.match(/^\uFEFF?-----BEGIN ([^-\n]+)-----\s.*?^-----END \1-----\s*?$/gms) ?? []
  if (text.match(/-----(BEGIN|END)/g)?.length !== 2 * blocks.length) return undefined
  const certificates = blocks.filter((block) => /^\uFEFF?-----BEGIN (X509 |TRUSTED )?CERTIFICATE-/.test(block))
  return certificates.map((block) => new X509Certificate(block))[0]
}
