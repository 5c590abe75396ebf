import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { Certificates } from '#node/config/certificates.js'
import { issue } from '#support/certificate-chain.ts'
import { startProcess } from '#support/node-process.ts'
import tap, { test } from '#tap'

const folder = mkdtempSync(join(tmpdir(), 'ringhold-weak-cas-'))
tap.teardown(() => rmSync(folder, { recursive: true }))
const [strong, weak] = [issue(folder, 'strong', 'ca'), issue(folder, 'weak', 'weakCa')]
const [belowWeak, weakBelow] = [issue(folder, 'middle', 'ca', weak), issue(folder, 'small', 'weakCa', strong)]
const [ofStrong, ofWeak, ofBelowWeak, ofWeakBelow] = [strong, weak, belowWeak, weakBelow].map((ca) =>
  issue(folder, `of-${ca.name}`, 'node', ca),
)
const paths = { cert: join(folder, 'cert'), key: join(folder, 'key'), ca: join(folder, 'ca') }

/** Returns a CA's certificate as another CA has signed it. */
function signedBy(issuer, ca) {
  const openssl = (line: string) => String(execFileSync('openssl', line.split(' '), { cwd: folder, stdio: 'pipe' }))
  openssl(`req -new -key ${ca.name}.key -subj /CN=${ca.name} -out csr`)
  writeFileSync(join(folder, 'extensions'), 'basicConstraints=critical,CA:TRUE')
  const signer = `-CA ${issuer.name}.pem -CAkey ${issuer.name}.key -CAcreateserial`
  return { cert: openssl(`x509 -req -in csr ${signer} -extfile extensions`) }
}

function write(chain, cas): void {
  writeFileSync(paths.cert, chain.map(({ cert }) => cert).join(''))
  writeFileSync(paths.key, chain[0].key)
  writeFileSync(paths.ca, cas.map(({ cert }) => cert).join(''))
}

test('a chain through a weak CA stops a start, and a reload keeps the previous files', async (t) => {
  write([ofStrong], [strong])
  const certificates = new Certificates(paths)
  const { options, files } = certificates
  for (const [chain, cas, culprit] of [
    [[ofWeak], [strong, weak], 'weak'],
    [[ofBelowWeak, belowWeak], [weak], 'weak'],
    [[ofBelowWeak], [belowWeak, weak], 'weak'],
    [[ofWeakBelow, weakBelow], [strong], 'small'],
    [[ofWeakBelow], [weakBelow, strong], 'small'],
  ]) {
    write(chain, cas)
    const message = new RegExp(`TLS_CERT=\\S+ chains through the CA "CN=${culprit}", whose key is too weak`)
    t.throws(() => new Certificates(paths), { code: 'RINGHOLD_BAD_CONFIG', message })
    await files.reload(pino({ level: 'silent' }))
    t.match(files.refusal, message)
    t.equal(certificates.options, options)
  }
})

test('a weak CA that the certificate does not need causes only a warning', async (t) => {
  for (const chain of [[ofStrong], [ofStrong, signedBy(weak, strong)]]) {
    write(chain, [weak, strong])
    t.match(new Certificates(paths).files.warnings, [/TLS_CA=\S+ contains the CA "CN=weak", whose key is too weak/])
  }
})

test('--check refuses a weak CA in either variable, unless the security level of OpenSSL allows it', async (t) => {
  write([ofWeak], [weak])
  const check = (variable: string, ...flags: string[]) => {
    const env = { RINGHOLD_TLS_CERT: paths.cert, RINGHOLD_TLS_KEY: paths.key, [variable]: paths.ca }
    return startProcess(t, { env, flags, args: ['--check'] }).ended
  }
  const lenient = check('RINGHOLD_TLS_CA', '--tls-cipher-list=DEFAULT@SECLEVEL=1')
  t.strictSame(await Promise.all([check('RINGHOLD_TLS_CA'), check('NODE_EXTRA_CA_CERTS'), lenient]), [2, 2, 0])
})
