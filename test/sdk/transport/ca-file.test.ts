import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { connect, createServer } from 'node:tls'
import { caProblemOf, checkCaFile } from '#sdk/transport/ca-file.js'
import { issue } from '#support/certificate-chain.ts'
import tap, { test } from '#tap'

const folder = tap.testdir()
const root = issue(folder, 'root', 'ca')
const middle = issue(folder, 'middle', 'ca', root)
const node = issue(folder, 'node', 'node', middle)
const single = issue(folder, 'single', 'node')
const other = issue(folder, 'other', 'ca')
const chained = { cert: node.cert + middle.cert, key: node.key }
const trusted = String(execFileSync('openssl', ['x509', '-addtrust', 'serverAuth'], { input: middle.cert }))

async function verifies(ca: string, peer: { cert: string; key: string }): Promise<boolean> {
  const server = createServer(peer).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const socket = connect({ host: '127.0.0.1', port, ca, rejectUnauthorized: false })
  await once(socket, 'secureConnect')
  socket.destroy()
  server.close()
  return socket.authorized
}

test('a CA file has a problem exactly if a real handshake fails with it', async (t) => {
  for (const [title, ca, peer, works] of [
    ['the root', root.cert, chained, true],
    ['the root and the intermediate', middle.cert + root.cert, node, true],
    ['Windows line ends', (middle.cert + root.cert).replaceAll('\n', '\r\n'), node, true],
    ['a self-signed certificate of a node', single.cert, single, true],
    ['an intermediate with trust settings', trusted, chained, true],
    ['the intermediate', middle.cert, chained, false],
    [
      'the intermediate, and a peer that sends the root',
      middle.cert,
      { ...node, cert: chained.cert + root.cert },
      false,
    ],
    ['the intermediate and another root', other.cert + middle.cert, chained, false],
    ['the chain of the node', chained.cert, chained, false],
  ] as const) {
    t.equal(await verifies(ca, peer), works, title)
    t.equal(caProblemOf(ca, Date.now(), peer.cert) === undefined, works, title)
  }
})

test('the problem names the missing issuer, also without a known peer', async (t) => {
  for (const ca of [chained.cert, Buffer.from(middle.cert), [node.cert, new TextEncoder().encode(middle.cert)]])
    t.match(checkCaFile(ca, Date.now()), { reason: 'no-root', text: /^lacks the root CA.* "CN=root"/ })
  t.equal(caProblemOf([middle.cert, other.cert], Date.now()), undefined, 'the other root may verify some peer')
})

test('a root outside its validity period can verify no peer', async (t) => {
  const monthMs = 31 * 86_400_000
  t.match(checkCaFile(root.cert, Date.now() + monthMs), { reason: 'root-expired', text: /has expired/ })
  t.match(checkCaFile(root.cert, Date.now() - monthMs), { reason: 'root-not-yet-valid', text: /not valid yet/ })
})

test('a file without a readable certificate is left to other checks', async (t) => {
  for (const ca of ['', root.key, root.cert.replace(/\n.{40}/, '\n')]) t.equal(caProblemOf(ca, Date.now()), undefined)
})
