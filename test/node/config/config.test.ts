import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { configOf, nameOfHost, variables } from '#node/config/config.js'
import { serviceVariables } from '#node/config/container.js'
import { helpText } from '#node/start-node.js'
import { test } from '#tap'

test('the defaults form a valid configuration', async (t) => {
  t.match(configOf({}), {
    name: String,
    fleet: 'ringhold',
    host: '127.0.0.1',
    port: 7001,
    peerPort: 7101,
    url: undefined,
    seeds: [],
    copies: 2,
    memoryBytesMax: 268_435_456,
    weight: 1,
    joinTimeoutMs: 15_000,
  })
})

test('sizes, ports and URLs are parsed and normalized', async (t) => {
  const rows: [variables: Record<string, string>, expected: object][] = [
    [{ RINGHOLD_MEMORY: '33554432' }, { memoryBytesMax: 33_554_432 }],
    [{ RINGHOLD_MEMORY: '16384KiB' }, { memoryBytesMax: 16_777_216 }],
    [{ RINGHOLD_MEMORY: '1GiB' }, { memoryBytesMax: 1_073_741_824 }],
    [
      { RINGHOLD_PORT: '0', RINGHOLD_PEER_PORT: '65535' },
      { port: 0, peerPort: 65_535 },
    ],
    [
      { RINGHOLD_SEEDS: 'a:7101, http://b:7102/ ,,[::1]:7103' },
      { seeds: ['http://a:7101', 'http://b:7102', 'http://[::1]:7103'] },
    ],
    [{ RINGHOLD_URL: 'http://cache.example:80/' }, { url: 'http://cache.example' }],
    [
      { RINGHOLD_SEEDS: '', RINGHOLD_PORT: '', RINGHOLD_NAME: '' },
      { seeds: [], port: 7001 },
    ],
    [
      { RINGHOLD_NODES: 'http://x', RINGHOLD_STATE_DIR: '/x', RINGHOLD_UNSTORAGE_NAME: 'shop', PATH: '/bin' },
      { port: 7001 },
    ],
  ]
  for (const [variables, expected] of rows) t.match(configOf(variables), expected, JSON.stringify(variables))
})

test('per-cache settings are read from inline JSON or from a JSON file', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'ringhold-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const path = join(folder, 'caches.json')
  const json = '{ "pages": { "ttlMs": 60000, "memoryShare": 0.5 }, "constructor": {} }'
  await writeFile(path, `\ufeff${json}\r\n`)
  for (const text of [json, path]) {
    const { caches } = configOf({ RINGHOLD_CACHES: text })
    t.strictSame(
      [...caches],
      [
        ['pages', { ttlMs: 60_000, memoryShare: 0.5 }],
        ['constructor', {}],
      ],
    )
  }
})

test('the error for an invalid variable gives its name, its value and the valid values', async (t) => {
  const rows: [variables: Record<string, string>, message: RegExp][] = [
    [{ RINGHOLD_PORT: 'abc' }, /RINGHOLD_PORT=abc must be integer/],
    [{ RINGHOLD_PORT: '65536' }, /RINGHOLD_PORT=65536 must be <= 65535/],
    [{ RINGHOLD_PORT: '1.5' }, /RINGHOLD_PORT=1.5/],
    [{ RINGHOLD_NAME: 'a b' }, /RINGHOLD_NAME=a b/],
    [{ RINGHOLD_NAME: 'x\r\ny' }, /RINGHOLD_NAME/],
    [{ RINGHOLD_MEMORY: '256 megs' }, /RINGHOLD_MEMORY=256 megs/],
    [{ RINGHOLD_MEMORY: '0' }, /RINGHOLD_MEMORY=0/],
    [{ RINGHOLD_MEMORY: '15MiB' }, /RINGHOLD_MEMORY=15MiB is too small/],
    [{ RINGHOLD_MEMORY: '900000GiB' }, /RINGHOLD_MEMORY=900000GiB exceeds the \d+MiB of memory/],
    [{ RINGHOLD_MEMORY: '999999999999999GiB' }, /RINGHOLD_MEMORY/],
    [{ RINGHOLD_COPIES: '0' }, /RINGHOLD_COPIES=0/],
    [{ RINGHOLD_WEIGHT: '101' }, /RINGHOLD_WEIGHT=101/],
    [{ RINGHOLD_LOG_LEVEL: 'loud' }, /RINGHOLD_LOG_LEVEL=loud/],
    [{ RINGHOLD_URL: 'ftp://x' }, /RINGHOLD_URL: ftp:\/\/x/],
    [{ RINGHOLD_URL: 'http://user:pw@x' }, /RINGHOLD_URL/],
    [{ RINGHOLD_SEEDS: 'a:1,http://b/path' }, /RINGHOLD_SEEDS: http:\/\/b\/path/],
    [{ RINGHOLD_SEEDS: 'a:99999' }, /RINGHOLD_SEEDS/],
    [{ RINGHOLD_JOIN_TIMEOUT_MS: '-1' }, /RINGHOLD_JOIN_TIMEOUT_MS=-1/],
    [{ RINGHOLD_JOIN_TIMEOUT_MS: '0', RINGHOLD_SEEDS: 'a:7101' }, /RINGHOLD_JOIN_TIMEOUT_MS=0 .* at least 100/],
    [{ RINGHOLD_PROT: '7001' }, /unknown variable RINGHOLD_PROT/],
    [{ RINGHOLD_REDIS_PORT: '7201' }, /did you mean RINGHOLD_RESP_PORT\?/],
    [{ RINGHOLD_REDIS: '1' }, /did you mean RINGHOLD_RESP_PORT\?/],
    [{ RINGHOLD_SEED: 'a:7101' }, /did you mean RINGHOLD_SEEDS\?/],
    [{ RINGHOLD_TLS: '1' }, /unknown variable RINGHOLD_TLS\./],
    [{ RINGHOLD_CACHES: '/no/such/file' }, /RINGHOLD_CACHES=\/no\/such\/file is neither JSON nor a readable file/],
    [{ RINGHOLD_CACHES: '{"a":' }, /RINGHOLD_CACHES: invalid JSON/],
    [{ RINGHOLD_CACHES: '[]' }, /RINGHOLD_CACHES: must be an object/],
    [{ RINGHOLD_CACHES: '{"A b":{}}' }, /"A b" is not a valid cache name/],
    [{ RINGHOLD_CACHES: '{"a":5}' }, /a must be an object/],
    [
      { RINGHOLD_CACHES: '{"a":{"ttl":5}}' },
      /a\.ttl is not a known setting; valid settings are ttlMs, valueBytesMax, memoryShare/,
    ],
    [{ RINGHOLD_CACHES: '{"a":{"ttlMs":"5"}}' }, /a\.ttlMs is "5", but must be an integer/],
    [{ RINGHOLD_CACHES: '{"a":{"valueBytesMax":0}}' }, /a\.valueBytesMax is 0/],
    [
      { RINGHOLD_CACHES: '{"a":{"memoryShare":1}}' },
      /a\.memoryShare is 1, but must be a number greater than 0 and at most 0.9/,
    ],
    [
      { RINGHOLD_CACHES: '{"a":{"memoryShare":0.5},"b":{"memoryShare":0.5}}' },
      /b\.memoryShare brings the sum of all memory shares above/,
    ],
  ]
  for (const [variables, message] of rows) {
    t.throws(() => configOf(variables), { code: 'RINGHOLD_BAD_CONFIG', message }, JSON.stringify(variables))
  }
})

test('variables injected for Kubernetes Services and Docker links are ignored', async (t) => {
  const others = {
    RINGHOLD_SERVICE_HOST: '10.96.0.7',
    RINGHOLD_SERVICE_PORT: '7001',
    RINGHOLD_SERVICE_PORT_CLIENT: '7001',
    RINGHOLD_PORT: 'tcp://10.96.0.7:7001',
    RINGHOLD_PORT_7001_TCP: 'tcp://10.96.0.7:7001',
    RINGHOLD_PORT_7001_TCP_PROTO: 'tcp',
    RINGHOLD_PORT_7001_TCP_PORT: '7001',
    RINGHOLD_PORT_7001_TCP_ADDR: '10.96.0.7',
    RINGHOLD_PEER_PORT: 'udp://10.96.0.8:7101',
    RINGHOLD_RESP_PORT: 'tcp://10.96.0.9:7201',
    RINGHOLD_RESP_PORT_7201_TCP_PORT: '7201',
    RINGHOLD_RESP_SERVICE_PORT: '7201',
    RINGHOLD_SERVICE_PORT_RESP: '7201',
    RINGHOLD_PEERS_SERVICE_HOST: '10.96.0.8',
    RINGHOLD_PEERS_PORT_7101_SCTP_ADDR: '10.96.0.8',
    RINGHOLD_NAME: '/shop/ringhold',
    RINGHOLD_ENV_NODE_VERSION: '24.1.0',
  }
  const config = configOf(others)
  t.match(config, { port: 7001, peerPort: 7101 })
  t.equal(config.respPort, undefined)
  t.equal(config.name, configOf({}).name)
  t.same(serviceVariables({ ...others, PATH: '/bin', RINGHOLD_ZONE: 'a' }), Object.keys(others))
  for (const typo of ['RINGHOLD_SERVICE', 'RINGHOLD_HOSTS', 'RINGHOLD_PEERS_PORT', 'RINGHOLD_PORT_CLIENT']) {
    t.throws(() => configOf({ [typo]: '7001' }), { code: 'RINGHOLD_BAD_CONFIG' }, typo)
  }
})

test('any host name is converted to a valid node name', async (t) => {
  t.equal(nameOfHost('cache-1.example'), 'cache-1.example')
  t.equal(nameOfHost('-bad name_é!'), 'bad-name_--')
  t.equal(nameOfHost(''), 'node')
  t.equal(nameOfHost('x'.repeat(100)).length, 64)
})

test('the help text lists every variable', async (t) => {
  t.match(helpText(), /RINGHOLD_JOIN_TIMEOUT_MS +How long/)
  t.equal(helpText().match(/^ {2}RINGHOLD_/gm)?.length, Object.keys(variables.properties).length)
})

test('memory shares may add up to exactly their maximum', async (t) => {
  const caches = { a: { memoryShare: 0.2 }, b: { memoryShare: 0.4 }, c: { memoryShare: 0.3 } }
  t.equal(configOf({ RINGHOLD_CACHES: JSON.stringify(caches) }).caches.size, 3)
})
