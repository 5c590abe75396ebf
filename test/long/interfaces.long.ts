/**
 * Writes random entries through every interface, and reads each through every interface. `SEED` and `RUNS` vary them.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import { BackupWriter } from '#cli/backup/backup-writer.js'
import { Ringhold } from '#sdk/index.js'
import { test } from '#tap'
import { calledWithInput, stateFolder } from '../cli/ringhold.ts'
import { settle, startFleet } from '../integration/in-process-fleet.ts'

interface Content {
  readonly value: Buffer
  readonly contentType: string
  readonly tags: readonly string[]
}
type Sample = Content & { readonly key: string; readonly isJson: boolean }

const awkward = [
  '\ufeff',
  '\ufffd',
  '\u202e',
  '\u2028',
  '\u001b[2J',
  '\r\n',
  '\0',
  '"',
  '\\',
  ',',
  '%2C',
  ' ',
  '/',
  '+',
]
const unit = fc.oneof(fc.constantFrom(...awkward), fc.string({ unit: 'binary', minLength: 1, maxLength: 1 }))
const text = (minLength: number) => fc.string({ unit, minLength, maxLength: 12 })
/** JSON text that `JSON.parse` followed by `JSON.stringify` would change. */
const jsonText = fc.letrec<{ json: string }>((tie) => ({
  json: fc.oneof(
    { maxDepth: 3 },
    fc.constantFrom(
      '1.0',
      '-0',
      '1E+2',
      '1e400',
      '0.10000000000000000001',
      '1234567890123456789',
      'null',
      '"\\u00e9\\ud800"',
    ),
    text(0).map((each) => JSON.stringify(each)),
    fc.array(tie('json'), { maxLength: 3 }).map((items) => `[ ${items.join(' ,\n')}]`),
    fc.tuple(tie('json'), tie('json')).map(([a, b]) => `{"2":${a},\t"1":${b},"value":0,"value":1}`),
  ),
})).json
const jsonType = fc.constantFrom('application/json', 'application/ld+json; charset=utf-8')
const anyType = fc.oneof(
  jsonType,
  fc.constantFrom(
    'text/plain',
    'TEXT/HTML;Charset="latin1"',
    'application/x-www-form-urlencoded',
    'multipart/form-data',
  ),
  // A parameter's value is a token or a quoted string (RFC 9110), and Fastify refuses any other with status 415.
  fc.stringMatching(/^[a-z]{1,6}\/[a-z][a-z+.-]{0,6}(; ?[a-z]{1,4}=([\w!#$%&'*+.^`|~-]{1,6}|"[!#-[\]-~]{1,6}"))?$/),
)
const contents = fc.oneof(
  fc.record({ value: fc.uint8Array({ maxLength: 60 }), contentType: anyType, isJson: fc.constant(false) }),
  fc.record({ value: text(0), contentType: anyType, isJson: fc.constant(false) }),
  fc.record({ value: jsonText, contentType: jsonType, isJson: fc.constant(true) }),
)
const arbitrary = fc.record({ content: contents, key: text(1), tags: fc.uniqueArray(text(1), { maxLength: 3 }) })

/** Returns the content of an entry in the JSON form that the CLI and backup files use. */
function contentOf(fields: { text?: string; base64?: string; contentType: string; tags?: string[] }): Content {
  const value = fields.text === undefined ? Buffer.from(fields.base64 as string, 'base64') : Buffer.from(fields.text)
  return { value, contentType: fields.contentType, tags: fields.tags ?? [] }
}

test('bytes, JSON text, content types and tags pass unchanged between all interfaces', async (t) => {
  const seed = Number(process.env.SEED ?? 1)
  const drawn = await fc.sample(arbitrary, { seed, numRuns: Number(process.env.RUNS ?? 20) })
  const samples: Sample[] = drawn.map(({ content, key, tags }, at) => ({
    ...content,
    value: Buffer.from(content.value as string),
    key: `${at}${key}`,
    tags,
  }))
  const nodes = await startFleet(t, 2)
  await settle(nodes)
  const url = nodes[0]?.clientUrl as string
  const client = await Ringhold.connect({ nodes: url, timeoutMs: 30_000 })
  t.teardown(() => client.destroy())
  const file = join(stateFolder(t), 'backup')
  const cli = async (words: readonly string[], input: string | Uint8Array = '') => {
    const ran = await calledWithInput([...words, '--seeds', url, '--timeout-ms', '30000'], input)
    if (ran.code !== 0) throw new Error(ran.stderr)
    return ran.stdout
  }
  const http = async (path: string, init: RequestInit & { headers?: Record<string, string> } = {}) => {
    const headers = { 'ringhold-include': 'tags', ...init.headers }
    const response = await fetch(`${url}/v1/caches/${path}`, { ...init, headers })
    if (!response.ok) throw new Error(await response.text())
    return response
  }
  const batch = async (cache: string, command: string) => {
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: `{"commands":[${command}]}` }
    return (await http(`${cache}/batch`, init)).text()
  }
  const each = async <T>(visit: (sample: Sample) => Promise<T>) => {
    const results: T[] = []
    for (const sample of samples) results.push(await visit(sample))
    return results
  }
  const fromLines = (lines: readonly string[]) => {
    const byKey = new Map(lines.map((line) => JSON.parse(line)).map((fields) => [fields.key, contentOf(fields)]))
    return samples.map(({ key }) => byKey.get(key))
  }

  const writers: Record<string, (cache: string) => Promise<unknown>> = {
    sdk: (cache) =>
      each(({ key, value, contentType, tags }) => client.cache(cache).set(key, value, { contentType, tags })),
    rest: (cache) =>
      each(({ key, value, contentType, tags }) => {
        const tagHeader = tags.length === 0 ? {} : { 'cache-tags': tags.map(encodeURIComponent).join(', ') }
        const headers = { 'content-type': contentType, ...tagHeader }
        return http(`${cache}/keys/${encodeURIComponent(key)}`, { method: 'PUT', headers, body: new Uint8Array(value) })
      }),
    batch: (cache) =>
      each(({ key, value, contentType, tags, isJson }) => {
        // A batch stores a JSON string without its quotes, so such a value has to travel in base64.
        const field = isJson && value[0] !== 0x22 ? `"value":${value}` : `"base64":"${value.toString('base64')}"`
        return batch(cache, `${JSON.stringify({ type: 'set', key, contentType, tags }).slice(0, -1)},${field}}`)
      }),
    cli: (cache) =>
      each(({ key, value, contentType, tags }) =>
        cli(
          ['set', key, '-', '--cache', cache, '--content-type', contentType, ...tags.map((tag) => `--tag=${tag}`)],
          value,
        ),
      ),
    dump: async (cache) => cli(['restore', '--cache', cache], await cli(['dump', '--cache', 'sdk'])),
    backup: (cache) => {
      const writer = new BackupWriter(file)
      writer.begin({ createdAt: new Date().toISOString(), fleet: 'other' })
      for (const sample of samples) writer.add(cache, sample.key, sample)
      writer.commit()
      return cli(['restore', file])
    },
  }
  const readers: Record<string, (cache: string) => Promise<(Content | undefined)[]>> = {
    sdk: (cache) =>
      each(async ({ key }) => {
        const entry = await client.cache(cache).getBytes(key)
        return entry && { value: Buffer.from(entry.value), contentType: entry.contentType, tags: entry.tags ?? [] }
      }),
    rest: (cache) =>
      each(async ({ key }) => {
        const response = await http(`${cache}/keys/${encodeURIComponent(key)}`)
        const tags = response.headers.get('cache-tags')?.split(/, */).map(decodeURIComponent) ?? []
        const contentType = response.headers.get('content-type') as string
        return { value: Buffer.from(await response.arrayBuffer()), contentType, tags }
      }),
    batch: (cache) =>
      each(async ({ key }) => {
        const reply = await batch(cache, JSON.stringify({ type: 'get', key }))
        const [outcome] = JSON.parse(reply).outcomes
        if ('base64' in outcome || /^text\//i.test(outcome.contentType))
          return contentOf({ ...outcome, text: outcome.value })
        // Take an embedded JSON value from the reply's text, because parsing it would round its numbers.
        return contentOf({ ...outcome, text: /,"value":(.*)\}\]\}$/s.exec(reply)?.[1] })
      }),
    cli: (cache) => each(async ({ key }) => contentOf(JSON.parse(await cli(['get', key, '--cache', cache, '--json'])))),
    dump: async (cache) => fromLines((await cli(['dump', '--cache', cache])).split('\n').slice(0, -1)),
    backup: async (cache) => {
      await cli(['backup', file, '--cache', cache])
      return fromLines(gunzipSync(readFileSync(file)).toString().split('\n').slice(1, -2))
    },
  }

  const wanted = samples.map(({ value, contentType, tags }) => ({ value, contentType, tags }))
  for (const [writer, write] of Object.entries(writers)) {
    await write(writer)
    for (const [reader, read] of Object.entries(readers))
      t.strictSame(await read(writer), wanted, `written by ${writer}, read by ${reader} (seed ${seed})`)
  }
})
