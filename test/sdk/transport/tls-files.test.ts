import { execFileSync, spawn } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { TlsReader, tlsFilesOf } from '#cli/fleet/tls.js'
import { optionsFrom } from '#sdk/environment.js'
import { issue } from '#support/certificate-chain.ts'
import tap, { type Test, test } from '#tap'
import { stateFolder } from '../../cli/ringhold.ts'

const issued = stateFolder(tap)
const [root, nextRoot] = [issue(issued, 'root', 'ca'), issue(issued, 'next-root', 'ca')]
const [first, second] = [issue(issued, 'first', 'node', root), issue(issued, 'second', 'node', root)]
const intermediate = issue(issued, 'intermediate', 'ca', root)
const before = { ca: root.cert, cert: first.cert, key: first.key }
const after = { ca: root.cert + nextRoot.cert, cert: second.cert, key: second.key }

type Contents = Partial<Record<keyof typeof before, string | Buffer | undefined>>
type Env = Record<string, string>

/** Each returns a function that reads the current TLS options. */
const readers: Record<string, (env: Env) => () => unknown> = {
  fromEnv: (env) => optionsFrom(env, { nodes: 'a:1' }).tls as () => unknown,
  'the CLI': (env) => {
    const [reader, files] = [new TlsReader(), tlsFilesOf(env)]
    const read = () => reader.read(files, env, () => {})
    read()
    return read
  },
}

function filesOf(t: Test) {
  const folder = stateFolder(t)
  const [ca, cert, key] = [join(folder, 'ca'), join(folder, 'cert'), join(folder, 'key')]
  const write = (contents: Contents) => {
    for (const [name, text] of Object.entries(contents)) {
      rmSync(join(folder, name), { force: true })
      if (text !== undefined) writeFileSync(join(folder, name), text)
    }
  }
  write(before)
  return { folder, write, env: { RINGHOLD_TLS_CA: ca, RINGHOLD_TLS_CERT: cert, RINGHOLD_TLS_KEY: key } }
}

const textsOf = (tls: unknown) =>
  Object.fromEntries(Object.entries(tls as object).map(([name, pem]) => [name, `${pem}`]))

for (const [who, readerOf] of Object.entries(readers)) {
  test(`${who} keeps the last usable TLS files until the next usable ones`, async (t) => {
    const { env, write } = filesOf(t)
    const read = readerOf(env)
    const otherType = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' })
    const flaws: Record<string, Contents> = {
      'an empty CA file': { ca: '' },
      'a missing CA file': { ca: undefined },
      'a truncated CA file': { ca: after.ca.slice(0, -100) },
      'a damaged second CA': { ca: root.cert + nextRoot.cert.replace(/\n.{8}/, '\n') },
      'CAs without a line break': { ca: root.cert.trim() + nextRoot.cert },
      'a CA file without a root': { ca: intermediate.cert },
      'a key as the CA': { ca: root.key },
      'an empty pair': { cert: '', key: '' },
      'only a new certificate': { cert: second.cert },
      'only a new key': { key: second.key },
      'a missing key': { cert: second.cert, key: undefined },
      'a truncated key': { cert: second.cert, key: second.key.slice(0, -40) },
      'a truncated chain': { cert: second.cert + root.cert.slice(0, -100), key: second.key },
      'a key of another type': { key: otherType },
    }
    for (const [flaw, contents] of Object.entries(flaws)) {
      write({ ...before, ...contents })
      t.strictSame(textsOf(read()), before, flaw)
    }
    write({ ...after, ca: '' })
    t.strictSame(textsOf(read()), { ...after, ca: before.ca }, 'a bad CA file does not hold the pair back')
    write({ ...after, key: '' })
    t.strictSame(textsOf(read()), after, 'nor the reverse')
    const edited = {
      ca: `# root\r\n${root.cert.replaceAll('\n', '\r\n')}`,
      cert: first.key + first.cert.trim(),
      key: first.key,
    }
    write(edited)
    t.strictSame(textsOf(read()), edited, 'comments, CRLF and a key in the file of the certificate are no damage')
  })

  test(`${who} uses a certificate only while it is valid`, async (t) => {
    const { env, write } = filesOf(t)
    const read = readerOf(env)
    write({ ...after, ca: before.ca })
    for (const days of [-1, 31]) {
      const nowMs = Date.now() + days * 86_400_000
      const { restore } = t.capture(Date, 'now', () => nowMs)
      const tls = read()
      restore()
      t.strictSame(textsOf(tls), before, `${days} days from now`)
    }
    t.strictSame(textsOf(read()), { ...after, ca: before.ca })
  })

  test(`${who} reads a pipe once, and renews the other files`, async (t) => {
    const { env, write } = filesOf(t)
    write({ ca: undefined })
    execFileSync('mkfifo', [env.RINGHOLD_TLS_CA])
    spawn('cp', [join(issued, 'root.pem'), env.RINGHOLD_TLS_CA])
    const read = readerOf(env)
    write({ cert: after.cert, key: after.key })
    t.strictSame(textsOf(read()), { ...after, ca: before.ca })
  })
}

test('fromEnv resolves a relative path once, and follows a link that moves', async (t) => {
  const { folder } = filesOf(t)
  symlinkSync('ca', join(folder, 'link'))
  const read = readers.fromEnv?.({ RINGHOLD_TLS_CA: relative(process.cwd(), join(folder, 'link')) })
  mkdirSync(join(folder, 'a/b/c/d/e/f'), { recursive: true })
  rmSync(join(folder, 'link'))
  symlinkSync(join(issued, 'next-root.pem'), join(folder, 'link'))
  const home = process.cwd()
  process.chdir(join(folder, 'a/b/c/d/e/f'))
  const tls = read?.()
  process.chdir(home)
  t.strictSame(textsOf(tls), { ca: nextRoot.cert })
})

test('the CLI takes renewed files in UTF-16', async (t) => {
  const { env, write } = filesOf(t)
  const read = readers['the CLI']?.(env)
  write({ ca: Buffer.from(`\uFEFF${after.ca}`, 'utf16le') })
  t.strictSame(textsOf(read?.()), { ...before, ca: after.ca })
})
