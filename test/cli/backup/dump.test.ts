/** Tests `ringhold dump` and `ringhold restore < FILE`. test/cli/commands/commands.test.ts covers the encodings of a dump. */
import { readFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { Ringhold } from '#sdk/index.js'
import { test } from '#tap'
import { startFleet } from '../../integration/in-process-fleet.ts'
import { fakeFleet } from '../../sdk/fake-fleet.ts'
import { silent } from '../../sdk/fake-node.ts'
import { calledWithInput } from '../ringhold.ts'

const linesOf = (...lines: readonly object[]) => lines.map((line) => `${JSON.stringify(line)}\n`).join('')

test('restore from stdin', async (t) => {
  const [url = ''] = (await startFleet(t, 1)).map(({ clientUrl }) => clientUrl)
  const client = await Ringhold.connect({ nodes: url, timeoutMs: 30_000 })
  t.teardown(() => client.destroy())
  const run = (words: readonly string[], input: string | Uint8Array = '') =>
    calledWithInput([...words, '--seeds', url, '--timeout-ms', '30000'], input)
  const restore = async (cache: string, input: string | Uint8Array) =>
    JSON.parse((await run(['restore', '--cache', cache, '--json'], input)).stdout)

  await t.test('a dump that version 0.1.0 wrote is restored completely', async (t) => {
    const dump = readFileSync(new URL('dump-0.1.0.jsonl', import.meta.url), 'utf8')
    const lines = dump.trimEnd().split('\n')
    t.strictSame(await restore('old', dump), {
      cache: 'old',
      stored: 9,
      expired: 0,
      failed: 0,
      wrong: [],
      warnings: [],
    })
    for (const { key, text, base64, contentType, tags, ttlMs } of lines.map((line) => JSON.parse(line))) {
      const entry = await client.cache('old').getBytes(key)
      const value = new Uint8Array(text === undefined ? Buffer.from(base64, 'base64') : Buffer.from(text))
      t.strictSame([entry?.value, entry?.contentType, entry?.tags], [value, contentType, tags])
      t.ok(Math.abs((entry?.ttlMs ?? 0) - (ttlMs ?? 0)) < 60_000, 'the TTL counts from the restore')
    }
  })

  await t.test('a new dump has the expiry time, which takes precedence over the TTL', async (t) => {
    const startedAt = Date.now()
    await client.set('code', '1', { ttlMs: 600_000 })
    const dumped = await run(['dump'])
    t.match(dumped.stderr, /other caches are not included/)
    const line = JSON.parse(dumped.stdout)
    t.ok(Math.abs(line.expiresAt - startedAt - 600_000) < 30_000 && line.ttlMs <= 600_000)
    const input = linesOf(
      { ...line, expiresAt: startedAt - 1 },
      { ...line, key: 'soon', expiresAt: startedAt + 90_000 },
    )
    t.match(await restore('new', input), { stored: 1, expired: 1, failed: 0 })
    t.equal(await client.cache('new').has('code'), false)
    t.ok(((await client.cache('new').getBytes('soon'))?.ttlMs as number) < 120_000)
  })

  await t.test('it overwrites, lets the last line of a key win, and accepts empty input', async (t) => {
    await client.cache('twice').set('k', 'present')
    const lines = Array.from({ length: 50 }, (_, at) => ({ key: 'k', text: `${at}`, contentType: 'text/plain' }))
    t.match(await restore('twice', linesOf(...lines)), { stored: 50 })
    t.equal(await client.cache('twice').get('k'), '49')
    t.match(await run(['restore']), { code: 0, stderr: /^0 entries stored/ })
  })

  await t.test('a field that looks like a mistake gets a warning with its line number', async (t) => {
    const mistakes = [
      ...['ttl', 'ttl_ms', 'TTLms', 'ttl-seconds', 'expires_at', 'expiry', 'EX', 'content_type', 'tag'].map((name) => ({
        [name]: 60,
      })),
      { cache: 'sessions' },
      { expiresAt: 1_800_000_000 },
      { expiresAt: '2030-01-01' },
    ]
    const harmless = [{ cache: 'warned' }, { comment: 'x' }, { extra: 1 }]
    const input = linesOf(...[...mistakes, ...harmless].map((fields, at) => ({ key: `${at}`, text: 'x', ...fields })))
    const { stored, warnings } = await restore('warned', input)
    t.equal(stored, mistakes.length + harmless.length)
    t.strictSame(
      warnings.map(({ line }: { line: number }) => line),
      mistakes.map((_, at) => at + 1),
    )
    t.match(await run(['restore'], input), {
      code: 0,
      stderr: /^line 1: warning: the field `ttl` is ignored; a TTL is `ttlMs`/,
    })
  })

  await t.test('an unescaped U+FFFD is text, as jq writes it, but invalid bytes are refused', async (t) => {
    const line = (text: string) => linesOf({ key: 'k', text, contentType: 'text/plain' })
    t.match(await restore('encoded', line('\ufffd')), { stored: 1, failed: 0 })
    const latin1 = Buffer.from(line('é'), 'latin1')
    t.match(await restore('encoded', latin1), { stored: 0, wrong: [{ line: 1, detail: /not valid UTF-8/ }] })
    t.equal(await client.cache('encoded').get('k'), '\ufffd')
  })

  await t.test('only the first invalid lines are listed', async (t) => {
    const { failed, wrong } = await restore(
      'wrong',
      `${linesOf({ key: 'k', text: '', contentType: '?' })}${'x\n'.repeat(99)}`,
    )
    t.strictSame([failed, wrong.length, wrong[0].line, wrong[19].line], [100, 20, 1, 20])
  })

  await t.test('a backup file and --overwrite are refused with advice', async (t) => {
    const backup = linesOf({ format: 'ringhold-backup', version: 1 }, { cache: 'a', key: 'k', text: '' })
    for (const input of [backup, gzipSync(backup)])
      t.match(await run(['restore', '--cache', 'none'], input), { code: 2, stderr: /`ringhold restore FILE`/ })
    t.equal(await client.cache('none').count(), 0)
    t.match(await run(['restore', '--overwrite']), { code: 2, stderr: /--overwrite needs a backup file/ })
  })
})

test('a fleet that does not respond stops a restore, and no line is blamed', async (t) => {
  const fleet = await fakeFleet(t, 1)
  fleet.owner('a').onCommand = silent
  const input = linesOf(...Array.from({ length: 5_000 }, (_, at) => ({ key: `${at}`, text: 'x' })))
  const ran = await calledWithInput(['restore', '--seeds', fleet.urls.join(), '--timeout-ms', '1500'], input)
  t.match(ran, { code: 1, stderr: /^ringhold: RINGHOLD_INCOMPLETE: the restore stopped after storing 0 entries/ })
})
