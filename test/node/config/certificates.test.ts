import { createPrivateKey, generateKeyPairSync, X509Certificate } from 'node:crypto'
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { makeCertificates } from '#cli/fleet/certificates.js'
import { Certificates } from '#node/config/certificates.js'
import { issue } from '#support/certificate-chain.ts'
import tap, { test } from '#tap'

const root = mkdtempSync(join(tmpdir(), 'ringhold-certificates-'))
tap.teardown(() => rmSync(root, { recursive: true, force: true }))
await makeCertificates(join(root, 'ours'), [['n1'], ['n2']])
await makeCertificates(join(root, 'ours'), [['shop']], { isClient: true })
await makeCertificates(join(root, 'theirs'), [['n3']])

type Pems = Readonly<Record<'cert' | 'key' | 'ca', string>>

function pemsOf(authority: string, name: string): Pems {
  const read = (file: string) => readFileSync(join(root, authority, file), 'utf8')
  return { cert: read(`${name}.pem`), key: read(`${name}-key.pem`), ca: read('ca.pem') }
}

const [own, renewed, other] = [pemsOf('ours', 'n1'), pemsOf('ours', 'n2'), pemsOf('theirs', 'n3')]

/** Writes the files into a folder, by default a new one, and returns their paths. */
function write(pems: Pems, folder = mkdtempSync(join(root, 'files-'))): Pems & { folder: string } {
  for (const [name, text] of Object.entries(pems)) writeFileSync(join(folder, name), text)
  return pathsIn(folder)
}

function pathsIn(folder: string): Pems & { folder: string } {
  return { folder, cert: join(folder, 'cert'), key: join(folder, 'key'), ca: join(folder, 'ca') }
}

/** Returns a logger, and a function that returns and forgets its lines. */
function recorder() {
  const lines: string[] = []
  const logger = pino({}, { write: (line) => lines.push(JSON.parse(line).msg) })
  return { logger, taken: () => lines.splice(0) }
}

/** Returns the warnings that a node logs when it starts to watch the files. */
function warningsOf({ files }: Certificates): string[] {
  const { logger, taken } = recorder()
  files.watch({ every: () => () => {} }, logger)
  return taken()
}

const encrypted = (type: 'pkcs8' | 'sec1') =>
  String(createPrivateKey(own.key).export({ type, format: 'pem', cipher: 'aes-128-cbc', passphrase: 'passphrase' }))
const otherType = String(generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }))

const unusable: readonly (readonly [string, Partial<Pems>, RegExp])[] = [
  ['an empty CA', { ca: '' }, /TLS_CA=\S+ is empty/],
  ['an error page as the CA', { ca: 'Not Found\n' }, /TLS_CA=\S+ contains no certificate/],
  ['a key as the CA', { ca: own.key }, /TLS_CA=\S+ contains no certificate/],
  ['an indented CA', { ca: own.ca.replace(/^/gm, '  ') }, /TLS_CA=\S+ contains no certificate/],
  [
    'a bundle in which our CA is truncated',
    { ca: other.ca + own.ca.slice(0, 200) },
    /TLS_CA=\S+ has a damaged .* line \d\d/,
  ],
  ['a bundle joined without a newline', { ca: other.ca.trim() + own.ca }, /TLS_CA=\S+ has a damaged/],
  ['an empty certificate', { cert: '\n' }, /TLS_CERT=\S+ is empty/],
  ['a truncated certificate', { cert: own.cert.slice(0, -40) }, /TLS_CERT=\S+ has a damaged/],
  ['a truncated chain', { cert: own.cert + own.ca.slice(0, 200) }, /TLS_CERT=\S+ has a damaged/],
  ['a chain in the wrong order', { cert: own.ca + own.cert }, /not the key of the first certificate/],
  ["a client's certificate", pemsOf('ours', 'shop'), /TLS_CERT=\S+ does not allow server authentication/],
  ['an empty key', { key: '' }, /TLS_KEY=\S+ is empty/],
  ['a truncated key', { key: own.key.slice(0, 100) }, /TLS_KEY=\S+ contains no complete private key/],
  ['an encrypted key', { key: encrypted('pkcs8') }, /TLS_KEY=\S+ is encrypted/],
  ['an encrypted key in the old format', { key: encrypted('sec1') }, /TLS_KEY=\S+ is encrypted/],
  ['a key of another type', { key: otherType }, /TLS_KEY=\S+ is not the key/],
  ['half of a renewal', { key: renewed.key }, /TLS_KEY=\S+ is not the key/],
]

test('unusable files stop a start, and on reload the previous files stay and the reason is logged once', async (t) => {
  const paths = write(own)
  const certificates = new Certificates(paths)
  const { options, files } = certificates
  const { logger, taken } = recorder()
  for (const [title, change, reason] of unusable) {
    write({ ...own, ...change }, paths.folder)
    t.throws(() => new Certificates(paths), { code: 'RINGHOLD_BAD_CONFIG', message: reason }, title)
    await files.reload(logger)
    await files.reload(logger)
    const [line, ...more] = taken()
    t.match(line, reason, title)
    t.strictSame([more, certificates.options === options, files.isRejected], [[], true, true], title)
  }
})

test('a bundle in which another CA is damaged starts a node with a warning, but is not reloaded', async (t) => {
  const bundles = {
    truncated: own.ca + other.ca.slice(0, 200),
    'ends in a BEGIN line': own.ca + other.ca.slice(0, 15),
    'lacks its start': other.ca.slice(200) + own.ca,
    'has garbage inside': other.ca.replace('MII', '!!!') + own.ca,
  }
  for (const [title, ca] of Object.entries(bundles)) {
    const paths = write(own)
    const running = new Certificates(paths)
    write({ ...own, ca }, paths.folder)
    await running.files.reload(recorder().logger)
    t.ok(running.files.isRejected, title)
    const started = new Certificates(paths)
    t.equal(started.options.ca, own.ca, title)
    t.match(warningsOf(started), [/TLS_CA=\S+ has a damaged .* trusts only the intact/], title)
    write({ ...renewed, ca }, paths.folder)
    await started.files.reload(recorder().logger)
    t.equal(started.options.cert, renewed.cert, 'the certificate can still be renewed')
  }
})

test('a failure is logged again if it returns after the files were restored', async (t) => {
  const paths = write(own)
  const { files } = new Certificates(paths)
  const { logger, taken } = recorder()
  for (let round = 0; round < 2; round++) {
    rmSync(paths.key)
    await files.reload(logger)
    t.match(taken(), [/keeping the previous contents: ENOENT/])
    write(own, paths.folder)
    await files.reload(logger)
    t.strictSame([taken(), files.isRejected], [[], false])
  }
})

test('every form of PEM file that OpenSSL reads is accepted without a warning', async (t) => {
  const forms: Readonly<Record<string, Partial<Pems>>> = {
    'a bundle with comments': { ca: `# Theirs\n${other.ca}\nsubject=CN = Ours\n${own.ca}# end` },
    'a certificate that is commented out': { ca: other.ca.replace(/^/gm, '# ').concat('\n', own.ca) },
    'a byte-order mark and CRLF': { ca: `\uFEFF${own.ca.replaceAll('\n', '\r\n')}`, key: `\uFEFF${own.key}` },
    'no final newline': { ca: own.ca.trim(), cert: own.cert.trim(), key: own.key.trim() },
    'a trusted certificate': { ca: own.ca.replaceAll('CERTIFICATE', 'TRUSTED CERTIFICATE') },
    'the key and the chain in one file': { cert: own.key + own.cert + own.ca, key: own.cert + own.key },
  }
  for (const [title, change] of Object.entries(forms))
    t.strictSame(warningsOf(new Certificates(write({ ...own, ...change }))), [], title)
})

test('a CA file without a root does not replace a working one, and does not block a renewal', async (t) => {
  const paths = write(own)
  const certificates = new Certificates(paths)
  const { logger, taken } = recorder()
  const middle = issue(paths.folder, 'middle', 'ca', issue(paths.folder, 'root', 'ca'))
  write({ ...renewed, ca: middle.cert }, paths.folder)
  await certificates.files.reload(logger)
  t.has(certificates.options, { ca: own.ca, cert: renewed.cert })
  t.match(taken(), [/^reloaded/, /^failed to reload .*TLS_CA=\S+ lacks the root CA.*The previous CA stays in use/])
})

test('a CA file that a reload has not accepted counts as rejected until it is corrected', async (t) => {
  const paths = write(own)
  const certificates = new Certificates(paths)
  const { cert: ca } = issue(paths.folder, 'middle', 'ca', issue(paths.folder, 'root', 'ca'))
  const steps: readonly (readonly [string, Pems, boolean])[] = [
    ['the root is missing', { ...own, ca }, true],
    ['the next poll finds the same files', { ...own, ca }, true],
    ['the certificate is renewed', { ...renewed, ca }, true],
    ['the previous CA is restored', renewed, false],
    ['the root is truncated', { ...renewed, ca: ca + own.ca.slice(0, 200) }, true],
    ['another CA is added', { ...renewed, ca: own.ca + other.ca }, false],
  ]
  for (const [title, pems, isRejected] of steps) {
    write(pems, paths.folder)
    await certificates.files.reload(recorder().logger)
    t.equal(certificates.files.isRejected, isRejected, title)
    t.equal(certificates.options.cert, pems.cert, `${title}: the certificate is in use`)
  }
  t.notOk(new Certificates(write({ ...own, ca })).files.isRejected, 'a node that starts with the file uses it')
})

test('a CA that has not signed the certificate is used, with a warning', async (t) => {
  const paths = write(own)
  const certificates = new Certificates(paths)
  const { logger, taken } = recorder()
  write({ ...own, ca: other.ca }, paths.folder)
  await certificates.files.reload(logger)
  t.equal(certificates.options.ca, other.ca)
  t.match(taken(), [/^reloaded/, /TLS_CERT=\S+ is not signed by a CA in RINGHOLD_TLS_CA/])
})

test('files behind a swapped symlink, as in a Kubernetes secret, are replaced together', async (t) => {
  const folder = join(root, 'mount')
  mkdirSync(folder)
  symlinkSync(write(own).folder, join(folder, '..data'))
  for (const name of Object.keys(own)) symlinkSync(join('..data', name), join(folder, name))
  const certificates = new Certificates(pathsIn(folder))
  const { logger, taken } = recorder()
  symlinkSync(write(other).folder, join(folder, '..data_tmp'))
  const overlapping = certificates.files.reload(logger)
  renameSync(join(folder, '..data_tmp'), join(folder, '..data'))
  await overlapping
  await certificates.files.reload(logger)
  t.match(certificates.options, other)
  t.strictSame(taken(), ['reloaded changed files'])
})

/** Returns the files with another two-digit year in a date of the certificate. Its signature becomes invalid. */
function withYear(pems: Pems, date: 'validFrom' | 'validTo', year: string): Pems {
  const certificate = new X509Certificate(pems.cert)
  const bytes = Buffer.from(certificate.raw)
  const encoded = `${new Date(certificate[date]).toISOString().replace(/\D/g, '').slice(2, 14)}Z`
  bytes.write(year, bytes.indexOf(encoded))
  return { ...pems, cert: new X509Certificate(bytes).toString() }
}

test('a root CA that is not valid yet replaces the previous one, because it is not read again later', async (t) => {
  const paths = write(own)
  const certificates = new Certificates(paths)
  const { logger, taken } = recorder()
  const { cert: ca } = withYear(withYear({ ...other, cert: other.ca }, 'validTo', '49'), 'validFrom', '48')
  write({ ...other, ca }, paths.folder)
  await certificates.files.reload(logger)
  t.has(certificates.options, { ca, cert: other.cert })
  t.notOk(certificates.files.isRejected)
  t.match(taken(), [/^reloaded/, /TLS_CA=\S+ has a root CA that is not valid yet/])
})

test('a certificate outside its validity period starts with a warning, and never replaces a valid one', async (t) => {
  const { logger, taken } = recorder()
  const expired = withYear(renewed, 'validTo', '01')
  t.match(warningsOf(new Certificates(write(expired))), [/TLS_CERT=\S+ expired at 200\d/])

  const paths = write(own)
  let nowMs = Date.now()
  const certificates = new Certificates(paths, () => nowMs)
  write(expired, paths.folder)
  await certificates.files.reload(logger)
  t.match([taken(), certificates.options.cert], [[/keeping the previous contents: .* expired at/], own.cert])

  const early = withYear(withYear(renewed, 'validTo', '49'), 'validFrom', '48')
  write(early, paths.folder)
  await certificates.files.reload(logger)
  t.match([taken(), certificates.options.cert], [[/keeping the previous contents: .* not valid before/], own.cert])
  nowMs = Date.parse(new X509Certificate(early.cert).validFrom)
  await certificates.files.reload(logger)
  t.equal(certificates.options.cert, early.cert, 'the certificate takes over once it is valid')
})
