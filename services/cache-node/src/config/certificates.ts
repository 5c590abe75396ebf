/**
 * Holds the node's TLS certificate, private key and trusted CA, and reloads them when the files change. Both listeners
 * and all outgoing peer connections use them. Read `options` for each new connection instead of caching it.
 */
import { createSecureContext, type SecureContextOptions } from 'node:tls'
import { WatchedFiles } from './watched-files.ts'

/** The paths of the PEM files for TLS. */
export interface CertificateFiles {
  readonly cert: string
  readonly key: string
  /** The certificate authority (CA) that verifies remote certificates. Default: the CAs that Node.js trusts. */
  readonly ca: string | undefined
}

export class Certificates {
  readonly files: WatchedFiles
  #options: SecureContextOptions = {}
  readonly #listeners = new Set<() => void>()

  /** Throws RINGHOLD_BAD_CONFIG if a file is unreadable or the key does not match the certificate. */
  constructor({ cert, key, ca }: CertificateFiles) {
    this.files = new WatchedFiles({
      paths: { RINGHOLD_TLS_CERT: cert, RINGHOLD_TLS_KEY: key, ...(ca !== undefined && { RINGHOLD_TLS_CA: ca }) },
      use: (pems) => {
        const { RINGHOLD_TLS_CERT: cert, RINGHOLD_TLS_KEY: key, RINGHOLD_TLS_CA: ca } = pems
        const options = { cert, key, ca, minVersion: 'TLSv1.2' } as const
        // Throws if the key does not match the certificate, which happens when only one file has been renewed so far.
        createSecureContext(options)
        this.#options = options
        for (const listener of this.#listeners) listener()
      },
    })
  }

  /** The current TLS options for Node.js, usable for both servers and clients. */
  get options(): SecureContextOptions {
    return this.#options
  }

  /** Registers a listener that is called after each certificate reload. */
  onChange(listener: () => void): void {
    this.#listeners.add(listener)
  }
}
