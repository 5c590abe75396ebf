import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { Ringhold } from '#sdk/index.js'
import { defaultLimits } from '#sdk/protocol/index.js'
import type { AttemptFailure } from '#sdk/transport/attempt.js'
import { openConnection } from '#sdk/transport/connection.js'
import { issue } from '#support/certificate-chain.ts'
import { patienceMs } from '#support/until.ts'
import tap, { test } from '#tap'
import { called, stateFolder } from '../cli/ringhold.ts'
import { attemptOf } from '../sdk/transport/fake-stream.ts'

const folder = stateFolder(tap)
const root = issue(folder, 'root', 'ca')
const intermediate = issue(folder, 'intermediate', 'ca', root)
const other = issue(folder, 'other', 'ca')
const { cert, key } = issue(folder, 'node', 'node', intermediate)
const server = createServer({ cert: cert + intermediate.cert, key })
await once(server.listen(0, '127.0.0.1'), 'listening')
tap.teardown(() => server.close())
const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`

test('the SDK names a CA file without a root as the cause, on every kind of connection', async (t) => {
  const tls = { ca: intermediate.cert }
  const advice = /The CA file in `tls.ca` lacks the root CA.*"CN=root"/
  await t.rejects(Ringhold.connect({ nodes: url, tls, connectTimeoutMs: patienceMs }), { message: advice })
  for (const transport of ['stream', 'post'] as const) {
    const limits = { streams: 1, connectionsMax: 1, connectTimeoutMs: patienceMs, limits: defaultLimits }
    const connection = openConnection({ url, tls, transport, ...limits, onRing: () => {} })
    const { error } = await new Promise<AttemptFailure>((fail) => connection.submit({ ...attemptOf('a'), fail }))
    t.match(error.advice, advice, transport)
    await connection.destroy()
  }
})

test('the advice asks for the root if the CA file has only the root of another CA', async (t) => {
  for (const ca of [other.cert, other.cert + intermediate.cert])
    await t.rejects(Ringhold.connect({ nodes: url, tls: { ca }, connectTimeoutMs: patienceMs }), {
      message: /Set `tls.ca` to the root certificate authority/,
    })
})

test('the SDK says so if the CA has no readable certificate, instead of asking for another CA', async (t) => {
  const forms = {
    DER: new X509Certificate(root.cert).raw,
    'UTF-16': Buffer.from(`\ufeff${root.cert}`, 'utf16le'),
    'escaped line breaks': root.cert.replaceAll('\n', '\\n'),
    'spaces for line breaks': root.cert.replaceAll('\n', ' '),
    indented: root.cert.replace(/^/gm, '  '),
    'an empty file': Buffer.alloc(0),
    'an empty string': '',
    'a private key': key,
  }
  const message = /The CA file in `tls.ca` has no readable certificate/
  for (const [form, ca] of Object.entries(forms))
    await t.rejects(Ringhold.connect({ nodes: url, tls: { ca }, connectTimeoutMs: patienceMs }), { message }, form)
})

test('a failed handshake only rejects the call if JavaScript passes no CA as null or false', async (t) => {
  for (const ca of [null, false] as never[])
    await t.rejects(Ringhold.connect({ nodes: url, tls: { ca }, connectTimeoutMs: patienceMs }), {
      message: /Set `tls.ca` to the root certificate authority/,
    })
})

test('the CLI names RINGHOLD_TLS_CA if that file has no root', async (t) => {
  const env = { RINGHOLD_NODES: url, RINGHOLD_TLS_CA: join(folder, 'intermediate.pem') }
  for (const words of [['members'], ['get', 'a']]) {
    const { stderr } = await called([...words, '--timeout', `${patienceMs}ms`], env)
    t.match(stderr, /The CA file in RINGHOLD_TLS_CA lacks the root CA/, words.join(' '))
  }
})
