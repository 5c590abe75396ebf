import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect as connectTls } from 'node:tls'
import { makeCertificates } from '#cli/fleet/certificates.js'
import { Ringhold } from '#sdk/index.js'
import { startProcess } from '#support/node-process.ts'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'

const openFilesMax = 192
const ping = 'PING\r\n'
const get = (path: string) => `GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`
const upgrade = 'GET /v1/stream HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: ringhold/1\r\n\r\n'
const portOf = (url: string) => Number(new URL(url).port)

/** Sends a request, and returns the start of the reply. The connection stays open until the test ends. */
async function leak(t: Test, socket: Socket, request: string): Promise<string> {
  t.teardown(() => socket.destroy())
  socket.write(request)
  return String((await once(socket, 'data'))[0])
}

for (const isTls of [false, true]) {
  test(`a node that is short of open files refuses new clients and serves everything else, TLS: ${isTls}`, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'ringhold-open-files-'))
    t.teardown(() => rmSync(folder, { recursive: true }))
    const file = (name: string) => join(folder, name)
    await makeCertificates(folder, [['n1']])
    writeFileSync(file('tokens'), 'anonymous read')
    const ca = readFileSync(file('ca.pem'))
    const tls = {
      RINGHOLD_TLS_CERT: file('n1.pem'),
      RINGHOLD_TLS_KEY: file('n1-key.pem'),
      RINGHOLD_TLS_CA: file('ca.pem'),
    }
    const env = { RINGHOLD_SECRET: 'the-secret-of-this-very-test', RINGHOLD_TOKENS: file('tokens'), ...(isTls && tls) }
    const node = startProcess(t, { env: { ...env, RINGHOLD_NAME: 'full', RINGHOLD_RESP_PORT: '0' }, openFilesMax })
    const { client, peer } = await node.ready()
    const respPort = await node.respPort()
    const plain = (port: number) => connect(port, '127.0.0.1')
    const open = (port: number) => (isTls ? connectTls({ port, host: '127.0.0.1', ca }) : plain(port))
    t.match(node.stdout, /limit of 192 open files allows only \d+ client connections/)

    const maxclients = Number(/maxclients:(\d+)/.exec(await leak(t, open(respPort), 'INFO clients\r\n'))?.[1])
    const replies: string[] = []
    for (let count = 0; count < openFilesMax; count++) replies.push(await leak(t, open(respPort), ping))
    t.strictSame([...new Set(replies)].sort(), ['+PONG\r\n', '-ERR max number of clients reached\r\n'])
    const served = 1 + replies.filter((reply) => reply === '+PONG\r\n').length
    t.ok(served > 64 && Math.abs(served - maxclients) <= 4, `${served} clients are served, and INFO says ${maxclients}`)

    for (const request of [get('/v1/stats'), upgrade])
      t.match(await leak(t, open(portOf(client)), request), /^HTTP\/1\.1 503 .*limit of 192 open files/s, request)
    await t.rejects(
      Ringhold.connect({ nodes: [client], ...(isTls && { tls: { ca } }), connectTimeoutMs: 1_000 }),
      /too many connections/,
    )

    for (const port of [portOf(client), portOf(peer), respPort]) {
      const silent = Array.from({ length: 64 }, () => plain(port).on('error', () => {}))
      t.teardown(() => silent.map((socket) => socket.destroy()))
      await Promise.all(silent.map((socket) => once(socket, 'connect')))
    }
    for (const url of [client, peer]) t.match(await leak(t, plain(portOf(url)), get('/livez')), /^HTTP\/1\.1 200 /, url)
    t.match(await leak(t, open(portOf(client)), get('/readyz')), /^HTTP\/1\.1 200 /)

    writeFileSync(file('tokens'), 'anonymous write')
    const joining = startProcess(t, { env: { ...env, RINGHOLD_NAME: 'joining', RINGHOLD_SEEDS: peer } })
    const joined = portOf((await joining.ready()).client)
    t.match(joining.stdout, /"members":2,"msg":"ready"/)
    await until(
      async () => /^HTTP\/1\.1 200 /.test(await leak(t, plain(joined), get('/readyz'))),
      'it has its tokens',
      {
        everyMs: 100,
      },
    )
    await until(() => node.stdout.includes('reloaded changed files'), 'the access token file is reloaded')
    t.notMatch(node.stdout, /EMFILE/)
    const lines = node.stdout.match(/"port":"Redis".*refused a connection.*limit of 192 open files/g)
    t.equal(lines?.length, 1, 'many refusals cause one log line')
  })
}
