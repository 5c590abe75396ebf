import { startNode } from '#node/index.js'
import { parseAddressMap } from '#sdk/protocol/index.js'
import { freePorts } from '#support/free-ports.ts'
import { test } from '#tap'
import { endNode } from '../../node/end-node.ts'
import { called } from '../ringhold.ts'

test('an address map substitutes the node name into a URL', (t) => {
  for (const [text, address] of [
    ['http://{name}:7001', 'http://node-1:7001'],
    ['https://{name}.cache.internal/', 'https://node-1.cache.internal'],
    ['https://proxy/cache/{name}', 'https://proxy/cache/node-1'],
  ] as const) {
    t.equal(parseAddressMap(text, '--address-map')('node-1'), address)
  }
  for (const text of ['', 'http://a:7001', '{name}:7001', 'ftp://{name}', 'http://a?{name}', 'http://{name}:99999']) {
    t.throws(() => parseAddressMap(text, '--address-map'), { code: 'RINGHOLD_BAD_OPTION' }, text)
  }
  t.end()
})

test('commands use the address map when the advertised URLs are unreachable', async (t) => {
  const [port = 0, unusedPort] = await freePorts(2)
  // The node is named 127.0.0.1, because that is the only name that resolves to this machine on every system.
  const [name, url] = ['127.0.0.1', `http://127.0.0.1:${unusedPort}`]
  const node = await startNode({ name, url, port, peerPort: 0, logLevel: 'silent' })
  t.teardown(() => endNode(node))
  const env = { RINGHOLD_NODES: `http://127.0.0.1:${port}`, RINGHOLD_ADDRESS_MAP: `http://{name}:${port}` }
  t.match(await called(['set', 'a', 'Ada'], env), { code: 0 })
  t.match(await called(['stats', '--json'], env), { code: 0, stdout: /"entries":1/ })
  t.match(await called(['members'], env), { code: 0, stdout: url })
  t.match(await called(['members'], { ...env, RINGHOLD_ADDRESS_MAP: 'http://a' }), { stderr: 'RINGHOLD_BAD_OPTION' })
})
