import { Ringhold } from '@ringhold/sdk'
import { sampledKeys } from '#cli/commands/keys.js'
import { listEntries } from '#cli/console/entries.js'
import { type KeyPage, KeySearch } from '#cli/console/key-search.js'
import { keyed } from '#support/keyed.ts'
import { test } from '#tap'
import { sharedFleet } from '../../integration/in-process-fleet.ts'
import { called } from '../ringhold.ts'

test('operators see and delete stale values and cached misses', async (t) => {
  const url = (await sharedFleet(1))[0]?.clientUrl as string
  await using cache = await Ringhold.connect({ nodes: url, timeoutMs: 30_000 })
  const run = (line: string) => called(line.split(' '), { RINGHOLD_NODES: url })
  const lines = async (line: string) => (await run(line)).stdout.trim().split('\n').sort()
  const keys = ['a:de', 'b:de', 'c:de']
  await cache.getOrSetMany(
    keys,
    keyed(() => ['new', 'old', undefined]),
    {
      ttlMs: 600_000,
      staleMs: 600_000,
      missingTtlMs: 600_000,
    },
  )
  await cache.markStale('b:de')

  await t.test('without the flag, only stderr mentions them', async (t) => {
    for (const command of ['get', 'ttl', 'touch --default-ttl']) {
      t.match(await run(`${command} b:de`), { code: 3, stdout: /^$/, stderr: /holds a stale value/ })
      t.match(await run(`${command} c:de`), { code: 3, stdout: /^$/, stderr: /holds a cached miss/ })
    }
    t.notMatch((await run('get other')).stderr, /stale/)
    t.match(await run('keys *:de'), { code: 0, stdout: /^a:de\n$/, stderr: /add --stale/ })
    t.match(await run('count'), { code: 0, stdout: /^1\n$/, stderr: /add --stale/ })
    t.equal((await run('keys a*')).stderr, '')
  })

  await t.test('--stale includes them, and labels them except in a pipe', async (t) => {
    t.match(await run('get b:de --stale'), { code: 0, stdout: /^old$/, stderr: /stale value/ })
    t.match(JSON.parse((await run('get c:de --stale --json')).stdout), { found: true, state: 'missing', text: 'null' })
    t.strictSame(await lines('count --stale'), ['3'])
    t.strictSame(await lines('keys *:de --stale'), keys)
    t.strictSame(await lines('keys --stale --types'), ['missing c:de', 'stale   b:de', 'string  a:de'])
    t.strictSame(await lines('keys [ab]* --stale --json'), ['{"key":"a:de"}', '{"key":"b:de","state":"stale"}'])
  })

  await t.test("the console's search finds and labels them", async (t) => {
    const [search, found] = [new KeySearch({ by: 'pattern', text: '*:de' }), [] as string[]]
    const readPage = async (query: URLSearchParams) =>
      (await (await fetch(`${url}/v1/caches/default/keys?${query}`)).json()) as KeyPage
    while (!search.isDone) await search.step(10, readPage, async (page) => void found.push(...page))
    t.match(await listEntries(cache, found.sort()), [
      { type: 'string' },
      { type: 'stale', value: 'old' },
      { type: 'missing' },
    ])
  })

  await t.test('the warning covers only the start of a long listing, and --stale covers all of it', async (t) => {
    // Without the time limit, the result does not depend on the speed of the machine.
    t.capture(AbortSignal, 'timeout', () => new AbortController().signal)
    const long = cache.cache('long')
    const entries = Array.from({ length: sampledKeys + 1 }, (_, at) => [`k${at}`, 1] as const)
    await long.setMany(entries, { ttlMs: 600_000, staleMs: 600_000 })
    const listed: string[] = []
    for await (const key of long.keys()) listed.push(key)
    await long.markStale(listed[sampledKeys] as string)
    t.strictSame(await run('count --cache long'), { code: 0, stdout: `${sampledKeys}\n`, stderr: '' })
    t.strictSame(await lines('count --cache long --stale'), [String(sampledKeys + 1)])
    await long.markStale(listed[sampledKeys - 1] as string)
    t.match((await run('count --cache long')).stderr, /add --stale/)
  })

  t.match(await run('del b:de c:de'), { code: 3, stderr: /cached miss of getOrSet was deleted/ })
  t.strictSame(await lines('keys --stale'), ['a:de'])
})
