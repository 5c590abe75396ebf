/**
 * Validates the contents of the TLS files. `tls.createSecureContext` is not enough for that: it treats an empty
 * file as an absent option, silently stops reading a CA bundle at a damaged certificate, and accepts a key of another
 * type than the certificate's.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { caProblemOf } from '@ringhold/sdk/internal/transport'
import { allowsUsage } from '../peers/peer-certificate.ts'

/** The path of a PEM file, with the variable that sets it and the file's contents. */
export interface PemFile {
  readonly variable: string
  readonly path: string
  readonly text: string
}

export interface TlsFiles {
  readonly cert: PemFile
  readonly key: PemFile
  readonly ca: PemFile | undefined
}

/** The validity periods and warnings of TLS files that passed validation. Times are Unix times in milliseconds. */
export interface TlsFileInfo {
  readonly validFromMs: number
  readonly validToMs: number
  /** When the CA that signed the certificate expires, or undefined if that CA is not in the CA file. */
  readonly caValidToMs: number | undefined
  /** Problems that affect only some connections, so that the node can still use the files. */
  readonly warnings: readonly string[]
}

/** Throws RINGHOLD_BAD_CONFIG, naming the file and its problem, if a node cannot serve TLS with the files. */
export function checkTlsFiles({ cert, key, ca }: TlsFiles, nowMs: number): TlsFileInfo {
  const chain = certificatesOf(cert)
  const [own] = chain
  checkPair(cert, key)
  // Node.js calls the extended key usages `keyUsage`.
  if (!allowsUsage(own.keyUsage, 'server'))
    throw unusable(
      `${fileSettingOf(cert)} does not allow server authentication; create a node's certificate with \`ringhold certs\`, without --client`,
    )
  const validity = { validFromMs: Date.parse(own.validFrom), validToMs: Date.parse(own.validTo) }
  if (ca === undefined) return { ...validity, caValidToMs: undefined, warnings: [] }
  const issuers = certificatesOf(ca).filter((issuer) => chain.some((link) => isTrustedBy(link, issuer)))
  const problems = [
    ...(issuers.length === 0 ? [`is not signed by a CA in ${fileSettingOf(ca)}`] : []),
    ...(allowsUsage(own.keyUsage, 'client') ? [] : ['does not allow client authentication']),
  ]
  const caProblem = caProblemOf(ca.text, nowMs, cert.text)
  return {
    ...validity,
    caValidToMs: issuers.length === 0 ? undefined : Math.max(...issuers.map(({ validTo }) => Date.parse(validTo))),
    warnings: [
      ...problems.map(
        (problem) => `${fileSettingOf(cert)} ${problem}, so other nodes with this CA file will refuse it`,
      ),
      ...(caProblem === undefined ? [] : [`${fileSettingOf(ca)} ${caProblem}`]),
    ],
  }
}

/** Returns why a certificate is not valid at the given time, or undefined if it is valid. */
export function validityProblemOf({ validFromMs, validToMs }: TlsFileInfo, nowMs: number): string | undefined {
  if (nowMs < validFromMs) return `is not valid before ${new Date(validFromMs).toISOString()}; check the clock`
  if (nowMs > validToMs) return `expired at ${new Date(validToMs).toISOString()}; renew it`
  return undefined
}

/**
 * Returns a CA file without its damaged PEM blocks, and a warning about them. Returns undefined if nothing is damaged,
 * or if the CA of the node's certificate is not among the intact blocks. A node may start with such a file, because it
 * has no previous files to fall back on and the damage affects only other CAs.
 */
export function salvagedCa(cert: PemFile, ca: PemFile): { ca: PemFile; warning: string } | undefined {
  const blocks = blocksOf(ca)
  const damaged = blocks.find(({ isDamaged }) => isDamaged)
  const chain = certificatesOf(cert)
  const isIssuer = ({ certificate }: PemBlock) => certificate && chain.some((link) => isTrustedBy(link, certificate))
  if (damaged === undefined || !blocks.some(isIssuer)) return undefined
  const text = intactTextOf(blocks)
  return { ca: { ...ca, text }, warning: `${damageOf(ca, damaged)}. The node trusts only the intact certificates` }
}

/**
 * Returns the TLS options of a client, which may have only a CA or only a certificate, and the problems of its files.
 * It does not throw, because the client may never open a TLS connection.
 */
export function clientTlsOf(
  ca: PemFile | undefined,
  own: Omit<TlsFiles, 'ca'> | undefined,
): { readonly options: Partial<Record<keyof TlsFiles, Buffer>>; readonly problems: readonly string[] } {
  const [caProblem, ownProblem] = [() => ca && certificatesOf(ca), () => own && checkPair(own.cert, own.key)].map(
    problemOf,
  )
  const options = {
    ...(ca && { ca: Buffer.from((caProblem && intactTextOf(blocksOf(ca))) || ca.text) }),
    ...(own && { cert: Buffer.from(own.cert.text), key: Buffer.from(own.key.text) }),
  }
  return { options, problems: [caProblem, ownProblem].filter((problem) => problem !== undefined) }
}

function problemOf(check: () => unknown): string | undefined {
  try {
    check()
    return undefined
  } catch (error) {
    if (error instanceof RingholdError) return error.facts.detail
    throw error
  }
}

function checkPair(cert: PemFile, key: PemFile): void {
  if (!certificatesOf(cert)[0].checkPrivateKey(privateKeyOf(key)))
    throw unusable(
      `${fileSettingOf(key)} is not the key of the first certificate in ${fileSettingOf(cert)}; replace both together`,
    )
}

function intactTextOf(blocks: readonly PemBlock[]): string {
  return blocks.flatMap(({ certificate, text }) => (certificate === undefined ? [] : text)).join('')
}

/** One PEM block with the comments that follow it. The text before a file's first block counts as a block too. */
interface PemBlock {
  readonly text: string
  readonly line: number
  readonly certificate: X509Certificate | undefined
  readonly isDamaged: boolean
}

function blocksOf(file: PemFile): PemBlock[] {
  let nextLine = 1
  return file.text.split(/(?<=\n)(?=\uFEFF?-----BEGIN)/).map((text) => {
    const block = { text, line: nextLine, certificate: undefined, isDamaged: false }
    nextLine += text.split('\n').length - 1
    const label = /^\uFEFF?-----BEGIN ?([^-\r\n]*)/.exec(text)?.[1]
    const ends = text.match(/^-----END /gm)?.length ?? 0
    if (ends !== (label === undefined ? 0 : 1)) return { ...block, isDamaged: true }
    if (!/^(X509 |TRUSTED )?CERTIFICATE$/.test(label ?? '')) return block
    try {
      return { ...block, certificate: new X509Certificate(text) }
    } catch {
      return { ...block, isDamaged: true }
    }
  })
}

function damageOf(file: PemFile, { line }: PemBlock): string {
  return `${fileSettingOf(file)} has a damaged or incomplete PEM block at or after line ${line}; copy it again`
}

/** Returns the certificates in a file. Like OpenSSL, it skips comments and other kinds of PEM block. */
export function certificatesOf(file: PemFile): [X509Certificate, ...X509Certificate[]] {
  const blocks = blocksOf(file)
  const damaged = blocks.find(({ isDamaged }) => isDamaged)
  if (damaged !== undefined) throw unusable(damageOf(file, damaged))
  const [first, ...others] = blocks.flatMap(({ certificate }) => certificate ?? [])
  if (first === undefined) throw missing(file, 'certificate', 'CERTIFICATE')
  return [first, ...others]
}

function privateKeyOf(file: PemFile): KeyObject {
  try {
    return createPrivateKey(file.text)
  } catch (cause) {
    if (/^(-----BEGIN |Proc-Type: 4,)ENCRYPTED/m.test(file.text))
      throw unusable(
        `${fileSettingOf(file)} is encrypted; decrypt it with \`openssl pkey -in FILE -out NEW-FILE\``,
        cause,
      )
    throw missing(file, 'complete private key', 'PRIVATE KEY')
  }
}

export function isTrustedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  if (certificate.raw.equals(issuer.raw)) return true
  return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey)
}

function missing(file: PemFile, what: string, label: string): RingholdError {
  const problem = file.text.trim() === '' ? 'is empty' : `contains no ${what}`
  return unusable(`${fileSettingOf(file)} ${problem}; use a PEM file with a line such as "-----BEGIN ${label}-----"`)
}

/** Returns how messages refer to a file, such as `RINGHOLD_TLS_CA=tls/ca.pem`. */
export function fileSettingOf({ variable, path }: PemFile): string {
  return `${variable}=${path}`
}

export function unusable(detail: string, cause?: unknown): RingholdError {
  return new RingholdError('RINGHOLD_BAD_CONFIG', { detail, cause })
}
