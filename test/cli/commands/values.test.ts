import { PassThrough } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { Ringhold } from '@ringhold/sdk'
import { parseTags } from '@ringhold/sdk/internal/protocol'
import * as fc from 'fast-check'
import { run } from '#cli/program.js'
import { test } from '#tap'
import { settle, startFleet } from '../../integration/in-process-fleet.ts'
import { send } from '../../node/http/wire.ts'
import { called, calledWithInput } from '../ringhold.ts'

interface Stored {
  readonly value: Buffer
  readonly contentType: string
  readonly tags: readonly string[]
}

/** Generates JSON text that would not survive a round trip through `JSON.parse` and `JSON.stringify` unchanged. */
const jsonText = fc
  .tuple(fc.bigInt({ min: 2n ** 53n, max: 2n ** 70n }), fc.json(), fc.constantFrom('', ' ', '\r\n\t'))
  .map(([id, json, space]) => `{${space}"2":${id},"1":${space}[1.0,-0,1e400,"\\u00e9",${json}]}`)
const text = fc.string({ unit: 'binary', minLength: 1 }).map((found) => `\ufeff${found.replaceAll('\0', ' ')}`)
const tags = fc.uniqueArray(fc.oneof(text, fc.constantFrom('a,b', ' 5% ', 'user:1')), { maxLength: 4 })
const storedOf = (value: fc.Arbitrary<string | Uint8Array>, ...types: string[]): fc.Arbitrary<Stored> =>
  fc.record({ value: value.map((found) => Buffer.from(found)), contentType: fc.constantFrom(...types), tags })

test('values pass through a fleet unchanged', async (t) => {
  const nodes = await startFleet(t, 2)
  await settle(nodes)
  const url = nodes[0]?.clientUrl as string
  const env = { RINGHOLD_NODES: url }
  await using cache = await Ringhold.connect({ nodes: [url] })
  const include = { 'ringhold-include': 'tags' }
  const pathOf = (key: string) => `/v1/caches/default/keys/${key}`
  const batch = async (command: string) => {
    const headers = { ...include, 'content-type': 'application/json' }
    const request = { method: 'POST', path: '/v1/caches/default/batch', headers, body: `{"commands":[${command}]}` }
    return String((await send(url, request)).body)
  }

  const writers: Record<string, (key: string, stored: Stored) => Promise<unknown>> = {
    sdk: (key, { value, ...options }) => cache.set(key, value, options),
    rest: (key, { value, contentType, tags }) => {
      const headers = { 'content-type': contentType, 'cache-tags': tags.map(encodeURIComponent).join() }
      return send(url, { method: 'PUT', path: pathOf(key), headers, body: value })
    },
    batch: (key, { value, contentType, tags }) => {
      const content = contentType.includes('json') ? `"value":${value}` : `"base64":"${value.toString('base64')}"`
      return batch(`{${content},${JSON.stringify({ type: 'set', key, contentType, tags }).slice(1)}`)
    },
    cli: (key, { value, contentType, tags }) => {
      const words = ['set', '--content-type', contentType, ...tags.map((tag) => `--tag=${tag}`), key]
      if (contentType.startsWith('image/')) return calledWithInput([...words, '-'], value, env)
      return called([...words, String(value)], env)
    },
  }
  const readers: Record<string, (key: string) => Promise<Stored>> = {
    sdk: async (key) => {
      const { value = [], contentType = '', tags = [] } = (await cache.getBytes(key)) ?? {}
      return { value: Buffer.from(value), contentType, tags }
    },
    rest: async (key) => {
      const { body, headers } = await send(url, { path: pathOf(key), headers: include })
      const tags = parseTags(String(headers['cache-tags'] ?? ''))
      return { value: body, contentType: String(headers['content-type']), tags }
    },
    batch: async (key) => {
      const reply = await batch(JSON.stringify({ type: 'get', key }))
      const { value, base64, contentType, tags = [] } = JSON.parse(reply).outcomes[0]
      const source = typeof value === 'string' ? value : reply.slice(reply.indexOf('"value":') + 8, -3)
      return { value: base64 === undefined ? Buffer.from(source) : Buffer.from(base64, 'base64'), contentType, tags }
    },
    cli: async (key) => {
      const { contentType, tags = [] } = JSON.parse((await called(['get', key, '--json'], env)).stdout)
      const stdout = new PassThrough()
      await run(['get', key], { stdout, stderr: new PassThrough() }, env)
      return { value: await buffer(stdout.end()), contentType, tags }
    },
  }

  await t.test('every interface reads the bytes, content type and tags that any other wrote', async (t) => {
    const samples = [
      ...(await fc.sample(storedOf(jsonText, 'application/json', 'application/ld+json; v=1'), { numRuns: 3 })),
      ...(await fc.sample(storedOf(text, 'text/plain; charset=utf-8', 'Text/CSV'), { numRuns: 2 })),
      ...(await fc.sample(storedOf(fc.uint8Array({ minLength: 64 }), 'image/png'), { numRuns: 1 })),
    ]
    for (const [at, stored] of samples.entries()) {
      for (const [writer, write] of Object.entries(writers)) {
        await write(`${writer}-${at}`, stored)
        for (const [reader, read] of Object.entries(readers))
          t.strictSame(await read(`${writer}-${at}`), { ...stored }, `sample ${at} from ${writer} to ${reader}`)
      }
    }
  })

  await t.test('every read of the SDK returns all digits of a large counter', async (t) => {
    const { value: digits } = await cache.increment('big', 2n ** 53n + 1n)
    await using near = await Ringhold.connect({ nodes: [url], nearCache: { bytesMax: 2 ** 20, ttlMs: 60_000 } })
    const values = [
      await cache.get('big'),
      (await cache.getEntry('big'))?.value,
      ...(await cache.getMany(['big'])),
      await cache.getOrSet('big', () => 'loaded'),
      await near.get('big'),
      await near.get('big'),
      await cache.getAndTouch('big', { ttlMs: 60_000 }),
      await cache.take('big'),
    ]
    t.strictSame([digits, ...new Set(values)], ['9007199254740993', '9007199254740993'])
  })

  await t.test('the CLI skips the long keys that a prefix cannot judge, and says how many', async (t) => {
    const long = cache.cache('long')
    const call = (command: string, prefix: string) =>
      called([command, '--cache', 'long', '--prefix', prefix, '--json'], env)
    const rest = '!'.repeat(200)
    for (const [prefix, other] of [
      [`${'x'.repeat(447)}a?`, `${'x'.repeat(447)}b${rest}`],
      [`${'y'.repeat(447)}#`, `${'y'.repeat(447)}b${rest}`],
      [`${'z'.repeat(444)}#`, `${'z'.repeat(444)}😀${rest}`],
    ] as const) {
      const keys = [`${prefix}1`, other]
      await long.setMany(keys.map((key) => [key, 1] as const))
      const stderr = /1 key of over 512 bytes could not be compared/
      t.match(await call('keys', prefix), { code: 0, stdout: /^.*1"\}\n$/, stderr })
      t.match(await call('dump', prefix), { code: 0, stdout: /^\{"key":"[^"]*1".*\n$/, stderr })
      t.match(await call('count', prefix), { code: 0, stdout: /"count":1,"skipped":1/, stderr })
      t.match(await call('clear', prefix), { code: 0, stdout: /"skipped":1/, stderr })
      t.strictSame(await long.getMany(keys), [undefined, 1])
      t.match(await call('clear', other), { code: 0, stdout: /"cleared":true\}/ })
      t.equal(await long.count(), 0, 'a whole key is its own prefix')
    }
  })

  await t.test('no command prints raw control characters from keys, values, arguments or files', async (t) => {
    const bad = 'a\x1b[31m\x9b\x7f\r\u202e\u2066z'
    const commands = [
      ['set', bad, bad, '--tag', bad],
      ['get', bad, '--json'],
      ['get', `${bad}?`],
      ['keys', '--prefix', 'a'],
      ['owner', bad],
      ['invalidate', bad],
      ['del', bad],
      ['get', 'k', '--cache', bad],
      ['incr', 'k', bad],
      ['get', `--${bad}`],
      [bad],
    ]
    const runs = [await calledWithInput(['restore'], `${bad}\n`, env)]
    for (const words of commands) runs.push(await called(words, env), await called([...words, '--json'], env))
    const printed = runs.map(({ stdout, stderr }) => stdout + stderr).join('')
    t.match(printed, '\\u202e')
    t.strictSame(printed.match(/(?!\n)[\p{Cc}\u202e\u2066]/gu), null)
  })
})

test('get describes a rate limiter on a terminal, and writes its bytes to a pipe', async (t) => {
  const url = (await startFleet(t, 1))[0]?.clientUrl as string
  await using cache = await Ringhold.connect({ nodes: [url], timeoutMs: 20_000 })
  await cache.limiter('login', { limit: 5, periodMs: 3_600_000 }).consume('ada')
  const key = (await cache.keys().next()).value as string
  const printed = async (isTTY: boolean) => {
    const stdout = Object.assign(new PassThrough(), { isTTY })
    await run(['get', key], { stdout, stderr: new PassThrough() }, { RINGHOLD_NODES: url })
    return buffer(stdout.end())
  }
  t.match(String(await printed(true)), /^Rate limiter\nTokens used: 1\n/)
  t.strictSame(await printed(false), Buffer.from((await cache.getBytes(key))?.value ?? []))
})
