import { once } from 'node:events'
import { PassThrough } from 'node:stream'
import { onQuitKey } from '#cli/commands/top.js'
import { type CacheTotals, cacheTotalsOf } from '#cli/fleet/cache-totals.js'
import { durationText, parseDuration } from '#cli/output/format.js'
import type { CacheNode } from '#node/index.js'
import { test } from '#tap'
import { addNode, agree, settle } from '../../integration/in-process-fleet.ts'
import { called, stateFolder } from '../ringhold.ts'

test('the everyday commands work on a fleet', async (t) => {
  const settings = { sessions: { ttlMs: 1_800_000, memoryShare: 0.2 } }
  const nodes: CacheNode[] = []
  const config = { caches: new Map(Object.entries(settings)) }
  for (const name of ['node-1', 'node-2', 'node-3']) nodes.push(await addNode(t, nodes, name, config))
  await agree(nodes)
  await settle(nodes)
  const [first, second, third] = nodes as [CacheNode, CacheNode, CacheNode]
  const run = (words: readonly string[]) => called([...words, '--timeout', '30s'], { RINGHOLD_NODES: first.clientUrl })
  const call = (line: string) => run(line.split(' '))
  const json = async <T>(line: string): Promise<T> => {
    const { code, stdout } = await call(`${line} --json`)
    if (code !== 0) throw new Error(`ringhold ${line} ended with ${code}`)
    return JSON.parse(stdout)
  }

  await t.test(
    'caches adds up the keys and reads of all nodes, including nodes without entries of a cache',
    async (t) => {
      await call('fill 30 --cache pages')
      await call('set only value --cache constructor')
      for (const key of ['only', 'a', 'b', 'c']) await call(`get ${key} --cache constructor`)
      await call('get a --cache unknown')
      const { caches } = await json<CacheTotals>('caches')
      t.strictSame(
        caches.map(({ name }) => name),
        ['constructor', 'pages', 'sessions', 'unknown'],
      )
      t.match(caches, [
        { keys: 1, hits: 1, misses: 3, hitRatio: 0.25 },
        { keys: 30 },
        { keys: 0, settings: settings.sessions },
        { keys: 0, misses: 1, hitRatio: 0 },
      ])
      t.ok(Number(caches[1]?.bytes) >= 2 * 30 * 100, 'the bytes include replicas')
      t.match(await call('caches'), {
        code: 0,
        stdout: /constructor +1 .* 25\.0 % +defaults\n.*\nsessions +0 +0 B +- +TTL 30m, memory share 20\.0 %/,
      })
    },
  )

  await t.test('ttl prints the time that --ttl has set', async (t) => {
    for (const line of ['set a 1 --ttl 2h', 'incr b --ttl 120m', 'set c 1', 'touch c --ttl 1.5h', 'set d 1'])
      await call(line)
    t.match(await call('ttl a'), { code: 0, stdout: /^(2h|1h59m(\d+s)?)\n$/ })
    t.match(await call('ttl b --json'), { stdout: /"found":true,"ttlMs":7[12]\d{5}}/ })
    t.match(await call('ttl c'), { stdout: /^1h(30|29)m/ })
    t.match(await call('ttl d'), { code: 0, stdout: 'none\n' })
    t.match(await call('ttl e'), { code: 3, stderr: /RINGHOLD_KEY_NOT_FOUND/ })
  })

  await t.test('keys and count take a pattern', async (t) => {
    const keysOf = async (words: string) =>
      (await call(`keys --cache pages ${words}`)).stdout.split('\n').sort().join(' ')
    t.equal(await keysOf('key:3*'), ' key:3 key:30')
    t.equal(await keysOf('*:?5 --prefix key:2'), ' key:25')
    t.equal((await call('count *0 --cache pages')).stdout, '3\n')
    t.match(await call('keys key: --cache pages'), { code: 0, stdout: /^$/, stderr: /end the pattern with \*/ })
  })

  await t.test('del deletes several keys, and none if one of them is invalid', async (t) => {
    t.match(await run(['del', 'a', '']), { code: 2 })
    t.strictSame(await json('del a b a e'), {
      cache: 'default',
      keys: ['a', 'b', 'e'],
      deleted: true,
      count: 2,
    })
    t.match(await call('del a b'), { code: 3, stderr: /RINGHOLD_KEY_NOT_FOUND/ })
  })

  await t.test('--nodes selects the fleet before or after the command, and a peer port is named as such', async (t) => {
    const { clientUrl: url, peerUrl } = second
    const env = { RINGHOLD_STATE_DIR: stateFolder(t), RINGHOLD_NODES: peerUrl }
    t.match(await called(['--nodes', url, 'get', 'd'], env), { code: 0, stdout: '1' })
    t.match(await called(['members', `--nodes=${url}`], env), { code: 0, stdout: 'node-3' })
    const stderr = /RINGHOLD_NO_NODES.*this is the peer port of node-2/
    const ran = await Promise.all(
      [['members'], ['ping'], ['get', 'd', '--timeout', '3s']].map((words) => called(words, env)),
    )
    for (const result of ran) t.match(result, { code: 1, stderr })
  })

  await t.test('ping and caches report a node that is down', async (t) => {
    t.match(await call('ping'), { code: 0, stdout: /(node-\d +http\S+ +[\d.,]+ ms +PONG\n){3}/ })
    await third.cut()
    t.match(await call('ping'), { code: 4, stdout: /node-3 +http\S+ +- +connection refused/ })
    t.match(await call('caches'), { code: 4, stderr: /leave out node-3/ })
  })
})

test('cache totals flag differing settings and truncated lists', async (t) => {
  const load = { entries: 1, replicas: 1, bytes: 10 }
  const totals = cacheTotalsOf([
    { caches: { a: load }, cacheCount: 2, cacheReads: {} },
    { caches: { a: { ...load, settings: { ttlMs: 1 } } }, cacheCount: 1, cacheReads: {} },
  ])
  t.match(totals, { truncated: true, caches: [{ keys: 2, bytes: 20, hitRatio: undefined, settingsDiffer: true }] })
})

test('a duration needs a unit, and a printed duration can be read back', async (t) => {
  const valid = { '250ms': 250, '60S': 60_000, '1.1s': 1_100, '5 min': 300_000, '1h 30m': 5_400_000, '7d': 604_800_000 }
  for (const [text, ms] of Object.entries(valid)) t.equal(parseDuration(text), ms, text)
  for (const text of ['', '60', 's', '-1s', '1m30', '1y', '1e3s', '1,5h', '1constructor'])
    t.ok(Number.isNaN(parseDuration(text)), text)
  for (const ms of [0, 1, 999, 60_000, 90_061_001]) t.equal(parseDuration(durationText(ms)), ms)
})

test('q and Ctrl-C quit top, other keys do not, and the terminal leaves raw mode afterwards', async (t) => {
  const modes: boolean[] = []
  const input = Object.assign(new PassThrough(), { setRawMode: (isRaw: boolean) => modes.push(isRaw) })
  const quitBy: string[] = []
  let pressed = ''
  const restore = onQuitKey(input, () => quitBy.push(pressed))
  for (pressed of ['x', 'q', '\r', '\x03']) await Promise.all([once(input, 'data'), input.write(pressed)])
  restore()
  t.strictSame([quitBy, modes, input.isPaused()], [['q', '\x03'], [true, false], true])
})
