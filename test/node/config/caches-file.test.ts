import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Ringhold } from '@ringhold/sdk'
import { refusalCharsMax } from '#node/config/caches-file.js'
import { configOf } from '#node/config/config.js'
import { test } from '#tap'
import { addNode } from '../../integration/in-process-fleet.ts'
import { RedisClient } from '../resp/redis-client.ts'

const silent = { info() {}, warn() {}, error() {} }

test('a node reloads its caches file', async (t) => {
  const path = join(t.testdir({ 'caches.json': '{}' }), 'caches.json')
  const { caches, cachesFile } = configOf({ RINGHOLD_CACHES: path })
  const node = await addNode(t, [], 'n1', { caches, cachesFile, respPort: 0, memoryBytesMax: 2 ** 24 })
  const change = async (settings: object | string) => {
    writeFileSync(path, typeof settings === 'string' ? settings : JSON.stringify(settings))
    await node.cachesFile?.files.reload(silent)
  }
  const stats = async () =>
    (await (await fetch(`${node.clientUrl}/v1/stats`)).json()) as { cachesFile: { refusal?: string } }
  const redis = new RedisClient(t, node.respPort)
  const sdkWriter = (transport: 'stream' | 'post') => {
    const client = new Ringhold({ nodes: [node.clientUrl], transport, valueBytesMax: 2 ** 23, timeoutMs: 30_000 })
    t.teardown(() => client.close())
    return (value: string) => client.cache('default').set('k', value)
  }
  const writers: Record<string, (value: string) => Promise<unknown>> = {
    stream: sdkWriter('stream'),
    post: sdkWriter('post'),
    http: async (body) => (await fetch(`${node.clientUrl}/v1/caches/default/keys/k`, { method: 'PUT', body })).text(),
    redis: (value) => redis.one(['SET', 'k', value]),
    script: (value) => redis.one(['EVAL', "return redis.call('SET', KEYS[1], ARGV[1])", '1', 'k', value]),
  }

  await t.test('a file that changes groupByHashTag is refused', async (t) => {
    await change({ default: { groupByHashTag: true } })
    t.match((await stats()).cachesFile.refusal, /default\.groupByHashTag cannot change while the fleet runs/)
    t.equal(node.config.caches.size, 0)
    await change({ default: { groupByHashTag: false } })
    t.equal((await stats()).cachesFile.refusal, undefined)
  })

  await t.test('open connections of every interface follow a TTL and a size limit, up and down', async (t) => {
    for (const [name, write] of Object.entries(writers)) {
      await change({})
      await write('first')
      t.equal(await redis.one('TTL k'), -1, name)
      await change({ default: { ttlMs: 3_600_000, valueBytesMax: 2 ** 21 } })
      const bytes = name === 'script' ? 100 : 1_200_000
      await write('x'.repeat(bytes))
      t.equal(await redis.one('STRLEN k'), bytes, name)
      t.ok(Number(await redis.one('TTL k')) > 3_000, name)
      await change({ default: { valueBytesMax: 4 } })
      t.match(await write('12345').catch(({ code }) => code), /RINGHOLD_VALUE_TOO_LARGE/, name)
      t.equal(await redis.one('STRLEN k'), bytes, 'the stored value stays')
    }
  })

  await t.test('a new memory share protects the entries that the cache already has', async (t) => {
    const body = new Uint8Array(1_000_000)
    const fill = async (cache: string, count: number): Promise<void> => {
      for (let key = 0; key < count; key++) {
        const url = `${node.clientUrl}/v1/caches/${cache}/keys/${key}`
        await (await fetch(url, { method: 'PUT', body })).text()
        if (cache === 'files') await (await fetch(url)).arrayBuffer()
      }
    }
    // These entries exceed a default share.
    await fill('kept', 3)
    await change({ kept: { memoryShare: 0.2 } })
    await fill('files', 30)
    t.ok(node.store.evictions > 0)
    t.match(await stats(), { caches: { kept: { entries: 3 } } })
  })

  await t.test('a refused file changes nothing, and the statistics say why until it is corrected', async (t) => {
    await change({ pages: { ttlMs: 1_000 } })
    const mistakes: [object | string, RegExp][] = [
      [{ pages: { ttlMs: 5, copies: 3 } }, /pages\.copies cannot be set here.*RINGHOLD_COPIES.*new fleet/],
      [{ pages: { ttlMs: 5 }, memory: '1gb' }, /memory cannot be set here.*RINGHOLD_MEMORY.*restart/],
      [{ RINGHOLD_PORT: 1 }, /RINGHOLD_PORT cannot be set here.*restart/],
      ['{"pages":', /invalid JSON/],
      ['{\n"pages": {},\n}', /at line 3;.*trailing commas/],
      [{ pages: { ttlMs: '5s' } }, /without quotes or a unit/],
      ['', /is empty; write \{\}/],
    ]
    for (const [settings, refusal] of mistakes) {
      await change(settings)
      t.match(await stats(), { cachesFile: { refusal }, caches: { pages: { settings: { ttlMs: 1_000 } } } })
    }
    rmSync(path)
    await node.cachesFile?.files.reload(silent)
    t.match((await stats()).cachesFile.refusal, /no such file/)
    await change({ memory: { ttlMs: 1_000 } })
    t.strictSame((await stats()).cachesFile, {})
  })

  await t.test('a long reason is shortened', async (t) => {
    await change({ pages: { ttlMs: 'x'.repeat(refusalCharsMax) } })
    t.equal((await stats()).cachesFile.refusal?.length, refusalCharsMax)
  })
})
