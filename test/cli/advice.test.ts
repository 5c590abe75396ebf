/** Makes a new user's mistakes with the SDK, the CLI and a node's settings, and checks the advice for each. */
import { join } from 'node:path'
import { Ringhold, type RingholdOptions, RingholdPartialError } from '@ringhold/sdk'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { errorLine } from '#cli/output/report.js'
import { configOf } from '#node/config/config.js'
import { type Test, test } from '#tap'
import { addNode } from '../integration/in-process-fleet.ts'
import { called, calledWithInput, stateFolder } from './ringhold.ts'

function cacheAt(t: Test, url: string, options: Partial<RingholdOptions> = {}) {
  const client = new Ringhold({ nodes: [url], timeoutMs: 30_000, connectTimeoutMs: 30_000, ...options })
  t.teardown(() => client.close())
  return client.cache('default')
}

test('errors name the setting that corrects the mistake', async (t) => {
  const folder = stateFolder(t)
  const plain = await addNode(t, [], 'plain', { respPort: 0 })

  await t.test('a missing CA, TLS to a plaintext port, and the Redis port', async (t) => {
    await called(['certs', folder], {})
    const files = { cert: join(folder, 'localhost.pem'), key: join(folder, 'localhost-key.pem'), ca: undefined }
    const secure = await addNode(t, [], 'secure', { tls: { ...files, isMutual: false, isOptional: false } })
    const mistakes = [
      [secure.clientUrl, /\)\. Set `tls\.ca` to/, /\)\. Set RINGHOLD_TLS_CA to/],
      [plain.clientUrl.replace('http', 'https'), /^.*\)\. This port does not use TLS/],
      [`http://127.0.0.1:${plain.respPort}`, /\)\. Check the addresses .* not a Redis port/],
    ] as const
    for (const [url, message, stderr = message] of mistakes) {
      await t.rejects(cacheAt(t, url).set('a', 1), { code: 'RINGHOLD_NO_NODES', message })
      for (const words of [['stats'], ['get', 'a']]) t.match(await called([...words, '--seeds', url], {}), { stderr })
    }
  })

  await t.test('a missing or wrong access token', async (t) => {
    const tokens = join(folder, 'tokens')
    await called(['token', 'app', 'write', '--file', tokens], {})
    const { clientUrl } = await addNode(t, [], 'guarded', { tokens })
    await t.rejects(cacheAt(t, clientUrl).set('a', 1), {
      message: /^the client has no access token[^"]*`token` option/,
    })
    await t.rejects(cacheAt(t, clientUrl, { token: 'wrong' }).set('a', 1), {
      message: /does not accept.*`token` option/,
    })
  })

  await t.test('a dump in Latin-1, as an array, or without values', async (t) => {
    const entry = { key: 'a', text: 'é' }
    const dumps = [
      [Buffer.from(`${JSON.stringify(entry)}\n`, 'latin1'), /iconv/],
      [JSON.stringify([entry]), /jq -c '\.\[\]'/],
      [JSON.stringify([entry], undefined, 2), /jq -c '\.\[\]'/],
      ['{"key":"a"}', /one JSON object per line/],
    ] as const
    for (const [dump, advice] of dumps) {
      const { stderr } = await calledWithInput(['restore', '--seeds', plain.clientUrl], dump)
      t.match(stderr, advice)
      t.notMatch(stderr, /circular/)
    }
  })

  await t.test("the SDK's calls get no advice about HTTP headers, addresses or another timeout", async (t) => {
    const cache = cacheAt(t, plain.clientUrl)
    await t.rejects(cache.set('a', 1, { contentType: 'json' }), { message: /invalid\. Use a media type/ })
    await t.rejects(cache.set('a', 1, { ifVersion: [] }), { message: /\. Use one of `ifAbsent`/ })
    await cache.set('broken', '{', { contentType: 'application/json' })
    await t.rejects(cache.get('broken'), { message: /json\. Overwrite or delete the key/ })
    const load = cache.getOrSet('slow', () => new Promise<string>(() => {}), { loadTimeoutMs: 10 })
    await t.rejects(load, { message: /raise `loadTimeoutMs`\.$/ })
  })
})

test('an error that wraps a timeout gives its advice once, in the terms of the interface', async (t) => {
  const error = new RingholdPartialError(new Map([['a', new RingholdError('RINGHOLD_TIMEOUT', { detail: 'late' })]]), [
    undefined,
  ])
  t.equal(error.facts.detail, '1 of 1 keys failed; first error: late')
  t.match(errorLine(error), /late\. Retry, or raise --timeout\.\n$/)
})

test('a node names the setting that was probably meant', async (t) => {
  t.throws(() => configOf({ RINGHOLD_MAXMEMORY: '1gb' }), /did you mean RINGHOLD_MEMORY\?/)
  t.throws(() => configOf({ RINGHOLD_MEMORY: '512' }), /add a unit, as in 512mb/)
  t.throws(() => configOf({ RINGHOLD_CACHES: '{"ttlMs":5}' }), /ttlMs must be inside a cache/)
})
