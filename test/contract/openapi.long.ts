/**
 * Tests /openapi.json with two outside tools against a real fleet. It needs Python 3.11 or later, and installs the
 * tools into a temporary virtual environment.
 */
import { execFile } from 'node:child_process'
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { lineOf } from '#node/auth/token-list.js'
import { Ringhold } from '#sdk/index.js'
import { test } from '#tap'
import { addNode, agree, settle } from '../integration/in-process-fleet.ts'
import { pipInstall } from '../lockfiles/install.ts'
import { releasedBuild, releases } from '../long/released-build.ts'
import { seed } from '../seed.ts'

const sources = import.meta.dirname
const token = 'the-access-token-of-this-test'

test('outside tools can use a fleet through its OpenAPI document', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-contract-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const env = {
    ...process.env,
    PATH: [join(folder, 'venv/bin'), process.env.PATH].join(delimiter),
    PYTHONPATH: folder,
    RINGHOLD_TOKEN: token,
    SCHEMATHESIS_HOOKS: 'fuzzing_hooks',
  }
  /** Runs a program and returns its output. Rejects with the output if the program fails. */
  const run = (program: string, ...args: string[]) =>
    new Promise<string>((resolve, reject) => {
      execFile(program, args, { cwd: folder, env, maxBuffer: 2 ** 24 }, (error, stdout, stderr) =>
        error ? reject(new Error(`${error.message}\n${stdout}`)) : resolve(stdout + stderr),
      )
    })
  await pipInstall('contract', folder)

  const tokens = join(folder, 'tokens')
  writeFileSync(tokens, lineOf('test', token, ['admin']))
  const config = { tokens, secrets: ['the secret of this test fleet'] }
  const first = await addNode(t, [], 'n1', config)
  const nodes = [first, await addNode(t, [first], 'n2', config), await addNode(t, [first], 'n3', config)]
  await agree(nodes)
  await settle(nodes)
  const document = `${first.clientUrl}/openapi.json`

  const released = join(await releasedBuild(releases.previous), 'services/cache-node/dist/openapi.json')
  const documents = { current: ['--url', document], previous: ['--path', released] }
  for (const [name, source] of Object.entries(documents)) {
    await t.test(`a Python client from the ${name} version's document can put, get, delete and batch`, async (t) => {
      await using cache = await Ringhold.connect({ nodes: [first.clientUrl], cache: name, token, timeoutMs: 30_000 })
      await cache.set('bytes', Uint8Array.of(0, 255))
      await cache.set('text', 'größe')
      await cache.set('json', { id: 1 })
      rmSync(join(folder, 'ringhold_client'), { recursive: true, force: true })
      const report = await run('openapi-python-client', 'generate', ...source, '--meta', 'none')
      t.strictSame(report.match(/(?<=^WARNING parsing )\S+ \S+/gm)?.sort(), [
        'POST /v1/channels/{channel}',
        'POST /v1/commands',
        'PUT /v1/caches/{cache}/keys/{key}',
      ])
      const steps = await run('python', join(sources, 'use_client.py'), first.clientUrl, token, name)
      t.equal(steps, 'put\nget\ndelete\nincrement\nbatch\nothers\n')
    })
  }

  await t.test('Schemathesis finds no server error and no undocumented reply', async (t) => {
    copyFileSync(join(sources, 'fuzzing_hooks.py'), join(folder, 'fuzzing_hooks.py'))
    const conformance = ['status_code', 'content_type', 'response_headers', 'response_schema', 'allow_header']
    const checks = [
      'not_a_server_error',
      'unsupported_method',
      'ignored_auth',
      ...conformance.map((name) => `${name}_conformance`),
    ]
    const report = await run(
      'schemathesis',
      ...['run', document, '--header', `Authorization: Bearer ${token}`, '--checks', checks.join()],
      ...['--phases', 'coverage,fuzzing', '--max-examples', '10', '--seed', `${seed}`],
      ...['--suppress-health-check', 'all', '--request-timeout', '60', '--no-shrink'],
      // Event streams never end. test/node/http/openapi.test.ts checks their replies.
      ...['streamEvents', 'subscribe', 'subscribeMany'].flatMap((id) => ['--exclude-operation-id', id]),
    )
    t.comment(report)
    t.match(report, /\d{3,} generated, \d+ passed/)
  })
})
