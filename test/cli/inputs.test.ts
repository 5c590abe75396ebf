/** Checks that the CLI reads files as a node does, and reports the input that it ignores. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { withSecurityDefaults } from '#cli/local-fleet/fleet-security.js'
import { lineOf } from '#node/auth/token-list.js'
import { groupingCachesIn } from '#node/config/caches-variable.js'
import { configOf } from '#node/config/config.js'
import { freePorts } from '#support/free-ports.ts'
import { startProcess } from '#support/node-process.ts'
import { test } from '#tap'
import { addNode } from '../integration/in-process-fleet.ts'
import { send } from '../node/http/wire.ts'
import { called, calledWithInput, stateFolder } from './ringhold.ts'

const secret = '0123456789abcdef0123456789abcdef'
const token = `rh_${'t'.repeat(43)}`
const encodings: Record<string, (text: string) => Buffer> = {
  'a byte-order mark': (text) => Buffer.from(`\ufeff${text}`),
  CRLF: (text) => Buffer.from(text.replaceAll('\n', '\r\n')),
  'UTF-16LE': (text) => Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le'),
  'UTF-16BE': (text) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16(),
}

test('a node and the CLI read each kind of file alike, and print no secret', async (t) => {
  const folder = stateFolder(t)
  const at = (name: string) => join(folder, name)
  await called(['certs', folder, 'n1'], {})
  await called(['certs', folder, '--client', 'shop'], {})
  writeFileSync(at('tokens'), `${lineOf('shop', token, ['admin'])}\n`)
  writeFileSync(at('secret'), `# current\n${secret}\n`)
  writeFileSync(at('caches'), '{\n"a":{"groupByHashTag":true}\n}\n')
  const names = ['ca', 'n1', 'shop'].flatMap((name) => [`${name}.pem`, `${name}-key.pem`])
  const contents = new Map(
    [...names, 'tokens', 'secret', 'caches'].map(at).map((path) => [path, readFileSync(path, 'utf8')]),
  )
  const tlsOf = (name: string) => ({
    RINGHOLD_TLS_CA: at('ca.pem'),
    RINGHOLD_TLS_CERT: at(`${name}.pem`),
    RINGHOLD_TLS_KEY: at(`${name}-key.pem`),
  })
  const credentials = { ...tlsOf('n1'), RINGHOLD_TOKENS: at('tokens'), RINGHOLD_SECRET_FILE: at('secret') }
  const files = { ...credentials, RINGHOLD_CACHES: at('caches') }
  const env = { ...tlsOf('shop'), RINGHOLD_TOKEN: token, RINGHOLD_STATE_DIR: stateFolder(t), RINGHOLD_NODES: '' }

  for (const [form, encode] of Object.entries(encodings)) {
    for (const [path, text] of contents) writeFileSync(path, encode(text))
    const config = configOf({ ...files, RINGHOLD_TLS_MUTUAL: '1' })
    env.RINGHOLD_NODES = (await addNode(t, [], 'n1', { ...config, port: 0, peerPort: 0, logLevel: 'silent' })).clientUrl
    t.strictSame(await called(['count'], env), { code: 0, stdout: '0\n', stderr: '' }, form)
    t.equal(withSecurityDefaults({ ...files, RINGHOLD_TLS_CA: '' }).RINGHOLD_TLS_CA, at('ca.pem'))
    t.strictSame(groupingCachesIn(files), ['a'])
    t.match(await called(['certs', folder, 'n2'], {}), { code: 0 })
    t.match(await called(['token', 'other', 'read', '--file', at('tokens')], {}), { code: 0 })
  }

  for (const [name, path] of Object.entries(credentials)) {
    const text = contents.get(path) as string
    const isPem = name.includes('TLS')
    const message = new RegExp(`${name} must be the path of a file, such as \\S+ but holds a credential itself`)
    for (const value of isPem ? [text, btoa(text), text.replace(/-----.*|\n/g, '')] : [text]) {
      t.throws(() => configOf({ ...files, [name]: value }), message)
      t.throws(() => withSecurityDefaults({ ...files, [name]: value }), message)
      if (isPem) t.match(await called(['count'], { ...env, [name]: value }), { code: 2, stderr: message })
    }
  }

  t.match((await called(['count'], { ...env, RINGHOLD_TLS_KEY: at('n1-key.pem') })).stderr, /is not the key of/)
  t.match((await called(['count'], { ...env, RINGHOLD_TLS_KEY: '' })).stderr, /warning: only one of/)
  writeFileSync(at('bundle'), `-----BEGIN CERTIFICATE-----\nAAAA\n${contents.get(at('ca.pem'))}`)
  t.match(await called(['count'], { ...env, RINGHOLD_TLS_CA: at('bundle') }), { code: 0, stderr: /damaged/ })
})

test('input that is ignored or probably misread gets a warning, and keeps its exit code', async (t) => {
  const env = { RINGHOLD_NODES: (await addNode(t, [], 'n1')).clientUrl, RINGHOLD_STATE_DIR: stateFolder(t) }
  const rows: [command: string, warning?: RegExp][] = [
    ['set rule:*:1 x --tag a --tag b'],
    ['set user:1 x --tag a,b', /"a,b" is one tag/],
    ['set user:1 x --ttl 1h --ttl-ms 600000', /--ttl or --ttl-ms was given 2 times/],
    ['clear --cache a --cache b', /--cache was given 2 times/],
    ...['keys', 'count', 'dump'].map((name): [string, RegExp] => [
      `${name} --prefix user:*`,
      /not a pattern; did you mean "user:"/,
    ]),
    ['clear --prefix user:?', /not a pattern/],
    ['clear --prefix rule:*'],
  ]
  for (const [command, warning = /^(?!.*warning)/s] of rows)
    t.match(await called(command.split(' '), env), { code: 0, stderr: warning }, command)
  t.match(await called(['clear', '--prefix', 'user:*'], env), { code: 2, stderr: /leave out the "\*"/ })
  const unusable = { ...env, RINGHOLD_TLS_CERT: 'absent.pem', RINGHOLD_TLS_KEY: 'absent.pem' }
  t.match(await called(['keys'], unusable), { code: 2, stderr: /is not encrypted/ })
  const optional = { ...unusable, RINGHOLD_TLS_OPTIONAL: '1' }
  t.match(await called(['keys'], optional), { code: 0, stdout: /^user:1\n$/, stderr: /certificate is ignored/ })

  const dump = [
    '{"key":"a","text":"x","base64":null,"contentType":null,"tags":null,"ttlMs":null,"expiresAt":null}',
    '\ufeff{"key":"b","text":"x"}',
    '{"key":"c","text":"x","base64":"eQ=="}',
    '{"key":"d","text":"\\ud800"}',
  ]
  const { stdout } = await calledWithInput(['restore', '--json'], dump.join('\n'), env)
  t.match(JSON.parse(stdout), { stored: 3, wrong: [{ line: 4, detail: /surrogate/ }], warnings: [{ line: 3 }] })
})

test('a mistaken setting is logged, and is a notice of doctor that needs an access token', async (t) => {
  const folder = stateFolder(t)
  const files = { RINGHOLD_TOKENS: join(folder, 'tokens'), RINGHOLD_CACHES: join(folder, 'caches') }
  writeFileSync(files.RINGHOLD_TOKENS, lineOf('shop', token, ['admin']))
  writeFileSync(files.RINGHOLD_CACHES, '{"pages":{},"pages":{}}')
  const node = startProcess(t, {
    env: { ...files, RINGHOLD_SECRET: secret, RINGHOLD_COPIES: '1', RINGHOLD_ZONE: 'a # rack' },
  })
  const { client } = await node.ready()
  const both = /RINGHOLD_ZONE.*RINGHOLD_CACHES/s
  const env = { RINGHOLD_NODES: client, RINGHOLD_TOKEN: token, RINGHOLD_STATE_DIR: folder }
  t.match(await called(['doctor', '--strict'], env), { code: 0, stdout: both })
  const silent = `http://127.0.0.1:${(await freePorts(1))[0]}`
  const listed = await called(['doctor', '--strict', '--nodes', `${client},${silent}`], env)
  t.has(listed, { code: 0, stderr: `No node responded at ${silent} (connection refused).\n` })
  t.match(node.stdout, both)
  t.strictSame(await (await fetch(`${client}/readyz`)).json(), { status: 'ready' })
})

test('only an admin learns that the secret is easy to guess, and only under an allowed host name', async (t) => {
  const tokens = join(stateFolder(t), 'tokens')
  writeFileSync(tokens, `anonymous read\n${lineOf('shop', token, ['admin'])}`)
  const config = configOf({ RINGHOLD_TOKENS: tokens, RINGHOLD_SECRET: '$RINGHOLD_SECRET', RINGHOLD_ZONE: 'a # rack' })
  const { clientUrl } = await addNode(t, [], 'n1', { ...config, port: 0, peerPort: 0, logLevel: 'silent' })
  const namedTo = async (headers: Record<string, string>) => [
    ...(`${(await send(clientUrl, { path: '/readyz', headers })).body}`.match(/RINGHOLD_\w+/g) ?? []),
  ]
  const authorization = `Bearer ${token}`
  t.strictSame(await namedTo({ authorization }), ['RINGHOLD_ZONE', 'RINGHOLD_SECRET'])
  t.strictSame(await namedTo({}), ['RINGHOLD_ZONE'])
  t.strictSame(await namedTo({ authorization, host: 'other.example' }), [])
})

test('clear says that a cache had no keys, and keeps its exit code and its JSON', async (t) => {
  const node = await addNode(t, [], 'n1')
  const env = { RINGHOLD_NODES: node.clientUrl, RINGHOLD_STATE_DIR: stateFolder(t) }
  await called(['set', 'k', 'v', '--cache', 'db1'], env)
  t.match(await called(['clear', '--cache', '1'], env), { code: 0, stderr: /^deleted no keys .* never existed/ })
  t.equal((await called(['clear', '--cache', '1', '--json'], env)).stdout, '{"cache":"1","cleared":true}\n')
  t.match(await called(['clear', '--cache', 'db1'], env), { code: 0, stderr: /^deleted all keys/ })
})
