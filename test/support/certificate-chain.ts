/** Creates certificates with OpenSSL, for the chains that `ringhold certs` does not make. */
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

export interface Issued {
  readonly name: string
  readonly cert: string
  readonly key: string
}

const extensions = {
  ca: 'basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign\n',
  node: 'keyUsage=digitalSignature\nextendedKeyUsage=serverAuth,clientAuth\nsubjectAltName=IP:127.0.0.1\n',
}

const strongKey = 'ec -pkeyopt ec_paramgen_curve:P-256'
/** The extensions and the key of each kind of certificate. */
const kinds = {
  ca: [extensions.ca, strongKey],
  weakCa: [extensions.ca, 'rsa:1024'],
  node: [extensions.node, strongKey],
  expired: [extensions.node, strongKey],
} as const

/**
 * Writes NAME.pem and NAME.key into a folder. The certificate is valid for 30 days unless its kind is `expired`, and
 * self-signed unless it has an issuer.
 */
export function issue(folder: string, name: string, kind: keyof typeof kinds, issuer?: Issued): Issued {
  const openssl = (line: string) => execFileSync('openssl', line.split(' '), { cwd: folder, stdio: 'pipe' })
  const [text, key] = kinds[kind]
  writeFileSync(join(folder, 'extensions'), text)
  openssl(`req -new -newkey ${key} -nodes -keyout ${name}.key -subj /CN=${name} -out csr`)
  const signer = issuer ? `-CA ${issuer.name}.pem -CAkey ${issuer.name}.key -CAcreateserial` : `-signkey ${name}.key`
  openssl(`x509 -req -in csr ${signer} -days ${kind === 'expired' ? 0 : 30} -extfile extensions -out ${name}.pem`)
  const read = (ending: string) => readFileSync(join(folder, `${name}.${ending}`), 'utf8')
  return { name, cert: read('pem'), key: read('key') }
}
