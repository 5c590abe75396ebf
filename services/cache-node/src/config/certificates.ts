/**
 * The certificate of a node with its key, and the authority that it trusts, from files that are read again when they
 * change. Both listeners show it, and connections to other nodes do: who speaks TLS asks for `options` each time.
 */
import { createSecureContext, type SecureContextOptions } from 'node:tls'
import { WatchedFiles } from './watched-files.ts'

/** CertificateFiles are paths of files in PEM. */
export interface CertificateFiles {
  readonly cert: string
  readonly key: string
  /** Of the authority that others are to have their certificates from. Default: those that Node trusts. */
  readonly ca: string | undefined
}

export class Certificates {
  readonly files: WatchedFiles
  #options: SecureContextOptions = {}
  readonly #users = new Set<() => void>()

  /** Throws RINGHOLD_BAD_CONFIG for files that cannot be read, or do not fit together. */
  constructor({ cert, key, ca }: CertificateFiles) {
    this.files = new WatchedFiles({
      paths: { RINGHOLD_TLS_CERT: cert, RINGHOLD_TLS_KEY: key, ...(ca !== undefined && { RINGHOLD_TLS_CA: ca }) },
      use: (texts) => {
        const { RINGHOLD_TLS_CERT: cert, RINGHOLD_TLS_KEY: key, RINGHOLD_TLS_CA: ca } = texts
        const options = { cert, key, ca, minVersion: 'TLSv1.2' } as const
        // Throws where the key is not that of the certificate: files change one after the other.
        createSecureContext(options)
        this.#options = options
        for (const change of this.#users) change()
      },
    })
  }

  /** options are those of Node for a side of a TLS connection. */
  get options(): SecureContextOptions {
    return this.#options
  }

  /** onChange has `change` called whenever there are other options. */
  onChange(change: () => void): void {
    this.#users.add(change)
  }
}
