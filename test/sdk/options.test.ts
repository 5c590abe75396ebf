import { cacheSettingsOf, givenSettings } from '#sdk/call-options.js'
import { Ringhold } from '#sdk/index.js'
import { clientOptionNames, type RingholdOptions, settingsOf } from '#sdk/options.js'
import { test } from '#tap'

const nodes = ['http://127.0.0.1:7001']

test('the error for an invalid address never shows a password or an access token', async (t) => {
  const withHost = [
    ...['redis://ada:hunter2@cache:6379', 'ada:hunter2@cache:6379', 'http://ada:hunter2@cache:port'],
    ...['http://ada:1/hunter2@cache:1', 'http://ada:hunter2, hunter2@cache:1', 'ringhold://cache:1?token=hunter2'],
    ...[
      'http://cache:1/a?hunter2',
      'https://cache:1#hunter2',
      'cache:1?token=hunter2,hunter2',
      'x://cache:1;p=hunter2',
    ],
  ]
  const others = [
    ...['redis://cache?password=hunter2@hunter2', 'redis://:hunter2#hunter2@cache', 'cache:1,password=hunter2'],
    ...[`rh_${'hunter2'.repeat(6)}`, new URL('http://:hunter2@cache'), { password: 'hunter2' }],
  ]
  for (const address of [...withHost, ...others] as string[]) {
    const message = withHost.includes(address) ? /^(?!.*hunter2).*cache:/s : /^(?!.*hunter2)/s
    for (const options of [{ nodes: [address] }, { nodes, addressMap: { [address]: address } }])
      t.throws(() => settingsOf(options), { code: 'RINGHOLD_BAD_OPTION', message })
  }
})

test('every option has its documented default', async (t) => {
  t.strictSame(settingsOf({ nodes }), {
    seeds: nodes,
    cache: 'default',
    addressMap: {},
    routing: 'auto',
    timeoutMs: 2000,
    hasDefaultTimeout: true,
    hasDefaultConnectTimeout: true,
    explicitLimits: { calls: false, bytes: false },
    hedgeAfterMs: 50,
    hotValuesBytesMax: 25_165_824,
    connectTimeoutMs: 1000,
    checkIntervalMs: 5000,
    token: undefined,
    tls: undefined,
    clientName: undefined,
    transport: 'stream',
    streams: 1,
    connectionsMax: 16,
    inFlightMax: 10_000,
    inFlightBytesMax: 67_108_864,
    awakeUs: 100,
    valueBytesMax: 1_048_576,
    failOpen: false,
    ttlMs: undefined,
    nearCache: undefined,
    codec: undefined,
  })
})

test('an undefined option counts as not given', async (t) => {
  const names = [...clientOptionNames]
  const options = { ...Object.fromEntries(names.map((name) => [name, undefined])), nodes }
  t.strictSame(settingsOf(options), settingsOf({ nodes }))
  t.strictSame(settingsOf({ nodes, addressMap: { 'node-1': undefined } }).addressMap, { 'node-1': undefined })
  const usual = cacheSettingsOf({ timeoutMs: undefined, failOpen: undefined, ttlMs: undefined }, settingsOf({ nodes }))
  t.strictSame(usual, cacheSettingsOf({}, settingsOf({ nodes })))
  const nothing = { timeoutMs: undefined, failOpen: undefined, signal: undefined }
  t.strictSame(givenSettings(nothing, usual), {
    timeoutMs: 2000,
    hasDefaultTimeout: true,
    failOpen: false,
    waitsFor: undefined,
    signal: undefined,
  })
  await new Ringhold({ nodes }).close({ timeoutMs: undefined })
})

test("a call's options override its cache's, which override the client's", async (t) => {
  const client = settingsOf({ nodes, timeoutMs: 1, failOpen: true })
  const usual = cacheSettingsOf({ timeoutMs: 2 }, client)
  t.match(usual, { timeoutMs: 2, failOpen: true })
  t.match(givenSettings({ failOpen: false }, usual), { timeoutMs: 2, failOpen: false })
  t.match(givenSettings({ timeoutMs: 3 }, usual), { timeoutMs: 3, failOpen: true })
})

test('nodes accepts one URL or an array, which is normalized and deduplicated', async (t) => {
  t.strictSame(settingsOf({ nodes: 'http://LOCALHOST:80/' }).seeds, ['http://localhost'])
  t.strictSame(settingsOf({ nodes: 'a:1/b/, https://a/b/c' }).seeds, ['http://a:1/b', 'https://a/b/c'])
  t.strictSame(settingsOf({ nodes: ['http://a:1', 'http://a:1/', 'https://[::1]:2'] }).seeds, [
    'http://a:1',
    'https://[::1]:2',
  ])
})

test('an invalid option is rejected immediately, and the error names it', async (t) => {
  const rows: [name: string, options: unknown][] = [
    ['options', undefined],
    ['options', 'http://a'],
    ['nodes', {}],
    ['nodes', { nodes: [] }],
    ['nodes', { nodes: 7 }],
    ['nodes', { nodes: Array(257).fill('http://a') }],
    ['nodes[0]', { nodes: ['127.0.0.1'] }],
    ['nodes[0]', { nodes: ['redis://a'] }],
    ['nodes[1]', { nodes: [...nodes, 'http://a/path#x'] }],
    ['nodes[0]', { nodes: ['http://a?x'] }],
    ['nodes[0]', { nodes: ['http://user:secret@a'] }],
    ['nodes[0]', { nodes: ['http://:secret@a'] }],
    ['nodes[0]', { nodes: [null] }],
    ['timeoutMs', { nodes, timeoutMs: 0 }],
    ['timeoutMs', { nodes, timeoutMs: Number.POSITIVE_INFINITY }],
    ['timeoutMs', { nodes, timeoutMs: '5' }],
    ['connectTimeoutMs', { nodes, connectTimeoutMs: -1 }],
    ['checkIntervalMs', { nodes, checkIntervalMs: 1.5 }],
    ['connectionsMax', { nodes, connectionsMax: 2000 }],
    ['inFlightMax', { nodes, inFlightMax: null }],
    ['inFlightBytesMax', { nodes, inFlightBytesMax: 0 }],
    ['valueBytesMax', { nodes, valueBytesMax: Number.NaN }],
    ['transport', { nodes, transport: 'pigeon' }],
    ['streams', { nodes, streams: 0 }],
    ['failOpen', { nodes, failOpen: 'yes' }],
    ['TTL', { nodes, ttlMs: 0 }],
    ['addressMap', { nodes, addressMap: 'http://a' }],
    ['addressMap', { nodes, addressMap: { 'node-1': 'nowhere' } }],
    ['timeout', { nodes, timeout: 5 }],
  ]
  for (const [name, options] of rows) {
    const make = () => new Ringhold(options as RingholdOptions)
    const code = name === 'TTL' ? 'RINGHOLD_BAD_TTL' : 'RINGHOLD_BAD_OPTION'
    t.throws(make, { code, message: new RegExp(name.replace(/[[\]]/g, '\\$&')) }, name)
  }
  const cache = new Ringhold({ nodes })
  for (const each of [60_000, '60 s', null]) {
    const given = each as unknown as object
    const refused = { code: 'RINGHOLD_BAD_OPTION', message: /must be an object/ }
    await t.rejects(cache.get('a', given), refused)
    await t.rejects(cache.set('a', 1, given), refused)
    await t.rejects(cache.setMany([['a', 1, given]]), refused)
    await t.rejects(cache.delete('a', given), refused)
    await t.rejects(cache.deleteMany(['a'], given), refused)
  }
  for (const each of [{ timeoutMs: 0 }, { failOpen: 'no' }, { ttl: 5 }, 5000, null]) {
    t.throws(() => cache.cache('a', each as object), { code: 'RINGHOLD_BAD_OPTION' })
  }
  t.throws(() => cache.cache('a', { ttlMs: -1 }), { code: 'RINGHOLD_BAD_TTL' })
  await cache.close()
  t.throws(() => new Ringhold({ nodes, cache: 'No' }), { code: 'RINGHOLD_BAD_CACHE' })
  await t.rejects(Ringhold.connect({ nodes: [] }), { code: 'RINGHOLD_BAD_OPTION' })
})

test('`tls` together with a configured http address is refused', async (t) => {
  const table: [options: ConstructorParameters<typeof Ringhold>[0], message: RegExp][] = [
    [{ nodes: ['https://a:1', 'http://b:1'], tls: {} }, /`tls` is set, but `nodes` has the address http:\/\/b:1,/],
    [{ nodes: 'HTTP://b:1', tls: () => ({}) }, /`nodes` has the address http:\/\/b:1,/],
    [{ nodes: 'https://a:1', tls: {}, addressMap: { n1: 'http://c:1' } }, /`addressMap` has the address http:\/\/c:1,/],
  ]
  for (const [options, message] of table)
    t.throws(() => new Ringhold(options), { code: 'RINGHOLD_BAD_OPTION', message })
  for (const options of [{ nodes: 'a:1', tls: {} }, { nodes: ['https://a:1', 'http://b:1'] }])
    await t.resolves(new Ringhold(options).destroy())
})
