/**
 * Holds the node's TLS certificate, private key and trusted CA, and reloads them when the files change. Both listeners
 * and all outgoing peer connections use them. Read `options` for each new connection instead of caching it.
 */
import { createSecureContext, type SecureContextOptions } from 'node:tls'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { checkCaFile } from '@ringhold/sdk/internal/transport'
import { checkTlsFiles, type PemFile, salvagedCa, type TlsFileInfo, validityProblemOf } from './tls-files.ts'
import { WatchedFiles } from './watched-files.ts'
import { checkCaStrength } from './weak-cas.ts'

/** The paths of the PEM files for TLS. */
export interface CertificateFiles {
  readonly cert: string
  readonly key: string
  /** The certificate authority (CA) that verifies remote certificates. Default: the CAs that Node.js trusts. */
  readonly ca: string | undefined
}

export class Certificates {
  readonly files: WatchedFiles
  readonly #paths: CertificateFiles
  readonly #wallMs: () => number
  #options: SecureContextOptions = {}
  #facts: TlsFileInfo | undefined
  /** The contents of the CA file, if it is damaged and only its intact certificates are in use. */
  #damagedCa: string | undefined
  /** Whether the CA file was refused, although the certificate and the key that were read with it are in use. */
  #isCaKept = false
  readonly #listeners = new Set<() => void>()

  /** Throws RINGHOLD_BAD_CONFIG if a file is unreadable or unusable. `wallMs` returns the time of day. */
  constructor(paths: CertificateFiles, wallMs = Date.now) {
    const { cert, key, ca } = paths
    this.#paths = paths
    this.#wallMs = wallMs
    this.files = new WatchedFiles({
      paths: { RINGHOLD_TLS_CERT: cert, RINGHOLD_TLS_KEY: key, ...(ca !== undefined && { RINGHOLD_TLS_CA: ca }) },
      use: (pems) => this.#use(pems),
      isPartlyRejected: () => this.#isCaKept,
      warnings: () => {
        const problem = this.#validityProblemOf(this.facts)
        return problem === undefined ? this.facts.warnings : [problem, ...this.facts.warnings]
      },
    })
  }

  /** The validity periods of the certificate and the CA that are in use. */
  get facts(): TlsFileInfo {
    return this.#facts as TlsFileInfo
  }

  /** The current TLS options for Node.js, usable for both servers and clients. */
  get options(): SecureContextOptions {
    return this.#options
  }

  /** Registers a listener that is called after each certificate reload. */
  onChange(listener: () => void): void {
    this.#listeners.add(listener)
  }

  #use(pems: Readonly<Record<string, string>>): void {
    const paths = this.#paths
    const file = (variable: string, path: string) => ({ variable, path, text: pems[variable] ?? '' })
    const cert = file('RINGHOLD_TLS_CERT', paths.cert)
    const key = file('RINGHOLD_TLS_KEY', paths.key)
    const given = paths.ca === undefined ? undefined : file('RINGHOLD_TLS_CA', paths.ca)
    // A partly damaged CA file is accepted at startup. It is accepted again while it stays unchanged, so that it does
    // not block a renewal of the certificate.
    const maySalvage = given !== undefined && (this.#facts === undefined || given.text === this.#damagedCa)
    const salvaged = maySalvage ? salvagedCa(cert, given) : undefined
    const kept = given !== undefined && salvaged === undefined ? this.#keptCa(given) : undefined
    const substitute = salvaged ?? kept
    const ca = substitute?.ca ?? given
    const facts = checkTlsFiles({ cert, key, ca }, this.#wallMs())
    const weakCas = checkCaStrength({ cert, key, ca })
    // A certificate outside its validity period never replaces a valid one. The files are tried again at every poll, so
    // a certificate that was issued by a machine with a faster clock takes over as soon as it becomes valid.
    const problem = this.#validityProblemOf(facts)
    if (problem !== undefined && this.#facts !== undefined && this.#validityProblemOf(this.#facts) === undefined)
      throw new RingholdError('RINGHOLD_BAD_CONFIG', { detail: problem })
    const options = { cert: cert.text, key: key.text, ca: ca?.text, minVersion: 'TLSv1.2' } as const
    // Create a context only to let OpenSSL check its own requirements, such as a minimum key size. It throws if they
    // are not met.
    createSecureContext(options)
    this.#options = options
    this.#facts = { ...facts, warnings: [...(substitute ? [substitute.warning] : []), ...facts.warnings, ...weakCas] }
    this.#damagedCa = salvaged && given?.text
    this.#isCaKept = kept !== undefined
    for (const listener of this.#listeners) listener()
  }

  /**
   * Returns the CA in use and a warning, if that CA works and the given one has no root. Rejecting all files instead
   * would block the renewals of a single node, which may not need its CA file.
   */
  #keptCa(given: PemFile): { ca: PemFile; warning: string } | undefined {
    const { ca: text } = this.#options
    if (typeof text !== 'string' || checkCaFile(text, this.#wallMs()) !== undefined) return undefined
    const problem = checkCaFile(given.text, this.#wallMs())
    // A root that is not valid yet must be taken, because unchanged files are not read again.
    if (problem?.reason !== 'no-root') return undefined
    const warning = `failed to reload the CA: ${given.variable}=${given.path} ${problem.text}. The previous CA stays in use until the node restarts`
    return { ca: { ...given, text }, warning }
  }

  #validityProblemOf(facts: TlsFileInfo): string | undefined {
    const problem = validityProblemOf(facts, this.#wallMs())
    return problem && `RINGHOLD_TLS_CERT=${this.#paths.cert} ${problem}`
  }
}
