/**
 * Creates a certificate authority (CA) and the certificates that it signs, as files in one directory. Node.js can
 * generate keys but cannot create certificates, so this module runs `openssl`, which most systems have.
 *
 *      DIR/ca.pem  ca-key.pem            the CA; created once, then reused
 *      DIR/NAME.pem  NAME-key.pem        for a node (server and client authentication), or for a client (client
 *                                        authentication only)
 */
import { execFile } from 'node:child_process'
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { decodeText, encodingOf } from '@ringhold/cache-node/internal/settings'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { renamePatiently } from '../patient-rename.ts'

const run = promisify(execFile)

/** Certificate lifetime in days. Browsers and some operating systems reject certificates that are valid for longer. */
export const certificateDays = 825
const authorityDays = 3_650

/** Maximum length of a certificate's common name (the upper bounds in RFC 5280). */
const nameMax = 64
const hostPattern = /^(\*\.)?[A-Za-z0-9]([A-Za-z0-9_-]*[A-Za-z0-9])?(\.[A-Za-z0-9]([A-Za-z0-9_-]*[A-Za-z0-9])?)*$/

/** A generated certificate: the hosts that it is valid for, and the paths of its certificate and key files. */
export interface CertificateFiles {
  readonly name: string
  readonly hosts: readonly string[]
  readonly cert: string
  readonly key: string
}

/**
 * Creates one certificate for each list of hosts, named after the list's first host. Creates the CA if the directory
 * has none. A node's certificate is also valid for localhost. With `isClient`, the certificates allow only client
 * authentication, so nodes do not accept them from a peer. Rejects with RINGHOLD_BAD_OPTION if a host is invalid, or if
 * `openssl` is missing or fails.
 */
export async function makeCertificates(
  folder: string,
  lists: readonly (readonly string[])[],
  { isClient = false }: { readonly isClient?: boolean } = {},
): Promise<{ readonly ca: string; readonly made: readonly CertificateFiles[] }> {
  for (const host of lists.flat()) {
    if (isIP(host) === 0 && !(hostPattern.test(host) && host.length <= 253))
      throw badOption(
        isClient
          ? `${JSON.stringify(host)} is not a valid client name; use letters, digits, dots and hyphens, such as shop-1`
          : `${JSON.stringify(host)} is not a valid host name or IP address`,
      )
  }
  for (const [first = ''] of lists) {
    if (/^ca(-key)?$/i.test(first))
      throw badOption(
        `a certificate cannot be named "${first}", because it would overwrite the CA; list another name first`,
      )
  }
  mkdirSync(folder, { recursive: true })
  const ca = join(folder, 'ca.pem')
  const caKey = join(folder, 'ca-key.pem')
  if (existsSync(ca) !== existsSync(caKey))
    throw badOption(
      `${folder} contains only one of ca.pem and ca-key.pem; restore the missing file or use another directory`,
    )
  const work = makeWorkFolder()
  try {
    if (!existsSync(ca)) await makeAuthority(work, { ca, caKey })
    const authority = { ca: asUtf8(ca, join(work, 'issuer.pem')), caKey: asUtf8(caKey, join(work, 'issuer-key.pem')) }
    const made: CertificateFiles[] = []
    for (const list of lists) made.push(await sign(work, { folder, ...authority, list, isClient }))
    return { ca, made }
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
}

function makeWorkFolder(): string {
  try {
    return mkdtempSync(join(tmpdir(), 'ringhold-certs-'))
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    const variable = process.platform === 'win32' ? 'TEMP' : 'TMPDIR'
    throw badOption(`cannot write to the temporary directory ${tmpdir()} (${code}); set ${variable} to another one`)
  }
}

async function makeAuthority(
  work: string,
  { ca, caKey }: { readonly ca: string; readonly caKey: string },
): Promise<void> {
  const key = newKey(join(work, 'ca-key.pem'))
  const config = join(work, 'ca.cnf')
  const cert = join(work, 'ca.pem')
  writeFileSync(
    config,
    '[req]\ndistinguished_name=name\nx509_extensions=authority\nprompt=no\n[name]\nCN=Ringhold authority\n' +
      '[authority]\nbasicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign,cRLSign\nsubjectKeyIdentifier=hash\n',
  )
  const days = String(authorityDays)
  await openssl('req', '-x509', '-new', '-sha256', '-key', key, '-config', config, '-days', days, '-out', cert)
  move(key, caKey, 0o600)
  move(cert, ca, 0o644)
}

interface Signing {
  readonly folder: string
  readonly ca: string
  readonly caKey: string
  readonly list: readonly string[]
  readonly isClient: boolean
}

async function sign(work: string, { folder, ca, caKey, list, isClient }: Signing): Promise<CertificateFiles> {
  const [first = 'localhost'] = list
  const name = first.replace(/^\*/, 'any').replaceAll(':', '-').slice(0, nameMax)
  const hosts = [...new Set(isClient ? list : [...list, 'localhost', '127.0.0.1', '::1'])]
  const alternatives = hosts.map((host) => `${isIP(host) === 0 ? 'DNS' : 'IP'}:${host}`)
  const key = newKey(join(work, 'key.pem'))
  const config = join(work, 'request.cnf')
  const request = join(work, 'request.pem')
  const extensions = join(work, 'extensions.cnf')
  const cert = join(work, 'cert.pem')
  writeFileSync(config, `[req]\ndistinguished_name=name\nprompt=no\n[name]\nCN=${name}\n`)
  writeFileSync(
    extensions,
    'basicConstraints=critical,CA:FALSE\nkeyUsage=critical,digitalSignature\n' +
      `extendedKeyUsage=${isClient ? 'clientAuth' : 'serverAuth,clientAuth'}\n` +
      `authorityKeyIdentifier=keyid\nsubjectAltName=${alternatives.join(',')}\n`,
  )
  const serial = `0x${randomBytes(16).toString('hex').replace(/^./, '1')}`
  await openssl('req', '-new', '-sha256', '-key', key, '-config', config, '-out', request)
  await openssl(
    ...['x509', '-req', '-sha256', '-in', request, '-CA', ca, '-CAkey', caKey, '-set_serial', serial],
    ...['-days', String(certificateDays), '-extfile', extensions, '-out', cert],
  )
  const files = { cert: join(folder, `${name}.pem`), key: join(folder, `${name}-key.pem`) }
  move(key, files.key, 0o600)
  move(cert, files.cert, 0o644)
  return { name, hosts, ...files }
}

/** Returns the path of a PEM file for `openssl`, which cannot read UTF-16: the file itself, or a decoded `copy`. */
function asUtf8(path: string, copy: string): string {
  try {
    const bytes = readFileSync(path)
    if (encodingOf(bytes) === 'utf-8') return path
    writeFileSync(copy, decodeText(bytes), { mode: 0o600 })
    return copy
  } catch (error) {
    throw badOption(`cannot read ${path} (${(error as NodeJS.ErrnoException).code})`)
  }
}

function newKey(path: string): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  writeFileSync(path, privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 })
  return path
}

/** Replaces the file `to` atomically, so that a node that is reading it sees either the old or the new content. */
function move(from: string, to: string, mode: number): void {
  writeFileSync(`${to}.new`, readFileSync(from), { mode })
  renamePatiently(`${to}.new`, to)
}

async function openssl(...words: readonly string[]): Promise<void> {
  try {
    await run('openssl', words)
  } catch (cause) {
    const { code, stderr = '' } = cause as NodeJS.ErrnoException & { readonly stderr?: string }
    if (code === 'ENOENT') throw badOption('`openssl` was not found in PATH; install it to create certificates')
    throw badOption(`openssl ${words[0]} failed: ${stderr.trim().split('\n').pop()}`)
  }
}

function badOption(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_OPTION', { detail })
}
