/**
 * TLS settings for the CLI's requests to nodes. Requests use the Node.js defaults, unless the fleet has its own
 * certificate authority (CA). In that case, the certificate paths come from the environment or from the local fleet's
 * fleet.json.
 */
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import {
  booleanOf,
  clientTlsOf,
  credentialAsPathIn,
  decodeText,
  type PemFile,
} from '@ringhold/cache-node/internal/settings'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { renewedTls, type TlsContents } from '@ringhold/sdk/internal/transport'

/** Paths of the TLS files. They are absolute, because commands may run in any directory. */
export interface TlsFiles {
  readonly ca: string
  /** The client certificate and key, for nodes that require mutual TLS. */
  readonly own?: { readonly cert: string; readonly key: string } | undefined
}

/** Returns the paths in the environment, if it names a CA. Throws RINGHOLD_BAD_OPTION if one is a credential. */
export function tlsFilesOf(env: NodeJS.ProcessEnv): TlsFiles | undefined {
  const { RINGHOLD_TLS_CA } = env
  if (!RINGHOLD_TLS_CA) return undefined
  checkPaths({ RINGHOLD_TLS_CA })
  return { ca: resolve(RINGHOLD_TLS_CA), own: ownFilesOf(env) }
}

/** Returns whether the environment has TLS files for a client, and does not allow plaintext beside them. */
export function requiresTls(env: NodeJS.ProcessEnv): boolean {
  const hasFiles = env.RINGHOLD_TLS_CA || (env.RINGHOLD_TLS_CERT && env.RINGHOLD_TLS_KEY)
  return Boolean(hasFiles) && !booleanOf(env.RINGHOLD_TLS_OPTIONAL)
}

/** Throws RINGHOLD_BAD_OPTION if a variable holds a credential in place of its path. */
export function checkPaths(env: NodeJS.ProcessEnv): void {
  const detail = credentialAsPathIn(env)
  if (detail !== undefined) throw new RingholdError('RINGHOLD_BAD_OPTION', { detail })
}

/** Reads a command's TLS files, and follows their renewals. */
export class TlsReader {
  #last: { readonly paths: string; readonly contents: TlsContents } | undefined

  /** Works like `readTls` the first time. For the same files, it then returns their last usable contents. */
  read(files: TlsFiles | undefined, env: NodeJS.ProcessEnv, warn: (text: string) => void): TlsContents | undefined {
    const paths = JSON.stringify(files ?? {})
    const contents =
      this.#last?.paths === paths
        ? renewedTls({ ca: files?.ca, ...(files ? files.own : ownFilesOf(env)) }, this.#last.contents, asUtf8)
        : readTls(files, env, warn)
    if (contents !== undefined) this.#last = { paths, contents }
    return contents
  }
}

function asUtf8(bytes: Buffer): Buffer {
  return Buffer.from(decodeText(bytes))
}

/**
 * Reads the TLS files into options for the SDK. Throws RINGHOLD_BAD_OPTION, naming the file, if one cannot be read.
 * Without `files`, it uses the environment's client certificate if it can, with the CAs that Node.js trusts.
 */
function readTls(
  files: TlsFiles | undefined,
  env: NodeJS.ProcessEnv,
  warn: (text: string) => void,
): TlsContents | undefined {
  if (!env.RINGHOLD_TLS_CERT !== !env.RINGHOLD_TLS_KEY)
    warn('only one of RINGHOLD_TLS_CERT and RINGHOLD_TLS_KEY is set, so it is ignored; set both')
  if (files === undefined) return readCertificateAlone(env, warn)
  const { options, problems } = clientTlsOf(read('RINGHOLD_TLS_CA', files.ca), readOwn(files.own))
  for (const problem of problems) warn(problem)
  return options
}

/** Never throws for a bad file, because the variables may be meant for a node that shares the environment. */
function readCertificateAlone(env: NodeJS.ProcessEnv, warn: (text: string) => void): TlsContents | undefined {
  try {
    const own = readOwn(ownFilesOf(env))
    const { options, problems } = clientTlsOf(undefined, own)
    if (problems.length === 0) return own && options
    warn(`the client certificate is ignored: ${problems[0]}`)
  } catch (error) {
    if (!(error instanceof RingholdError)) throw error
    warn(`the client certificate is ignored: ${error.facts.detail}`)
  }
  return undefined
}

function ownFilesOf({ RINGHOLD_TLS_CERT, RINGHOLD_TLS_KEY }: NodeJS.ProcessEnv): TlsFiles['own'] {
  if (!RINGHOLD_TLS_CERT || !RINGHOLD_TLS_KEY) return undefined
  checkPaths({ RINGHOLD_TLS_CERT, RINGHOLD_TLS_KEY })
  return { cert: resolve(RINGHOLD_TLS_CERT), key: resolve(RINGHOLD_TLS_KEY) }
}

function readOwn(own: TlsFiles['own']): { cert: PemFile; key: PemFile } | undefined {
  return own && { cert: read('RINGHOLD_TLS_CERT', own.cert), key: read('RINGHOLD_TLS_KEY', own.key) }
}

function read(variable: string, path: string): PemFile {
  try {
    return { variable, path, text: decodeText(readFileSync(path)) }
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    throw new RingholdError('RINGHOLD_BAD_OPTION', {
      detail: `cannot read the TLS file ${path} (${code}); check ${variable}`,
    })
  }
}
