/** Runs `ringhold publish` and `ringhold subscribe` against a node. */
import { spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { messageBytesMax } from '@ringhold/sdk/internal/protocol'
import { unwrittenBytesMax } from '#cli/commands/subscribe.js'
import { run } from '#cli/program.js'
import type { CacheNode } from '#node/index.js'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { addNode } from '../../integration/in-process-fleet.ts'
import { cli, watched } from '../endings.ts'
import { called, calledWithInput, stateFolder } from '../ringhold.ts'

const at = ({ clientUrl }: CacheNode, ...words: string[]) => [...words, '--seeds', clientUrl, '--timeout', '2m']
const post = ({ clientUrl }: CacheNode, channel: string, body: string) =>
  fetch(`${clientUrl}/v1/channels/${encodeURIComponent(channel)}`, { method: 'POST', body })

/** Starts `ringhold subscribe` in this process, and resolves when it has subscribed. */
async function subscribe(node: CacheNode, words: readonly string[], { isTTY = false } = {}) {
  const [stdout, stderr] = [Object.assign(new PassThrough(), { isTTY, getColorDepth: () => 1 }), new PassThrough()]
  const chunks: Buffer[] = []
  const output = { stdout: () => Buffer.concat(chunks), stderr: '' }
  stdout.on('data', (chunk) => chunks.push(chunk))
  stderr.on('data', (chunk) => {
    output.stderr += chunk
  })
  const code = run(at(node, 'subscribe', ...words), { stdout, stderr }, {})
  await until(() => /subscribed/i.test(output.stderr + output.stdout()), 'the command has subscribed')
  return { code, output, stream: stdout }
}

async function startNode(t: Test, config = {}): Promise<CacheNode> {
  return addNode(t, [], 'n1', config)
}

test('messages reach a pipe unchanged, a terminal as text, and --json with their exact content', async (t) => {
  const node = await startNode(t)
  const channel = 'a\x1b[2J'
  const piped = await subscribe(node, [channel, '--count', '3'])
  const shown = await subscribe(node, ['--pattern', 'a*', '--count', '3'], { isTTY: true })
  const json = await subscribe(node, [channel, 'b', '--count', '3', '--json'])
  const text = 'größe\x1b[31m\r\u202e'
  const number = '{"id": 9007199254740993}'
  t.hasStrict(await called(at(node, 'publish', channel, text), {}), { code: 0, stdout: '3 receivers\n' })
  await calledWithInput(at(node, 'publish', channel, '-'), Uint8Array.of(0, 255))
  const sent = await called(at(node, 'publish', channel, number, '--content-type', 'application/json', '--json'), {})
  t.hasStrict(JSON.parse(sent.stdout), { channel, receivers: 3 })
  t.strictSame(await Promise.all([piped.code, shown.code, json.code]), [0, 0, 0])

  t.strictSame(
    piped.output.stdout(),
    Buffer.concat([`${text}\n`, [0, 255], `\n${number}\n`].map((part) => Buffer.from(part))),
  )
  const lines = ['größe\\u001b[31m\\u000d\\u202e', '\\u0000\ufffd', number]
  t.equal(String(shown.output.stdout()), lines.map((line) => `"a\\u001b[2J"\t${line}\n`).join(''))
  t.strictSame(
    String(json.output.stdout())
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line)),
    [
      { event: 'subscribed', channels: [channel, 'b'], patterns: [] },
      { event: 'message', channel, contentType: 'text/plain; charset=utf-8', text },
      { event: 'message', channel, contentType: 'application/octet-stream', base64: 'AP8=' },
      { event: 'message', channel, contentType: 'application/json', text: number },
    ],
  )
})

test('invalid arguments are refused', async (t) => {
  const node = await startNode(t)
  t.match(await called(at(node, 'subscribe'), {}), { code: 2, stderr: 'at least one channel' })
  for (const words of [
    ['subscribe', 'a', ''],
    ['publish', '', 'a'],
  ])
    t.match(await called(at(node, ...words), {}), { code: 2, stderr: 'RINGHOLD_BAD_CHANNEL' })
  const large = await calledWithInput(at(node, 'publish', 'a', '-'), new Uint8Array(messageBytesMax + 1))
  t.match(large, { code: 1, stderr: 'RINGHOLD_MESSAGE_TOO_LARGE' })
})

test('a reader that falls behind misses messages, and is told', async (t) => {
  const node = await startNode(t)
  const { code, output, stream } = await subscribe(node, ['a'])
  stream.pause()
  const large = 'x'.repeat(messageBytesMax)
  await until(async () => (await post(node, 'a', large)).ok && /missed/.test(output.stderr), 'a gap', { everyMs: 1 })
  t.ok(stream.writableLength <= unwrittenBytesMax + 2 * messageBytesMax)
  stream.destroy(new Error('the reader has gone'))
  t.equal(await code, 0)
})

test('a closed pipe ends the subscription quietly', async (t) => {
  const node = await startNode(t)
  const { child, output, ended } = watched(spawn('env', [...cli, ...at(node, 'subscribe', 'a')]))
  t.teardown(() => child.kill('SIGKILL'))
  await until(() => output.stderr !== '', 'the command has subscribed')
  child.stdout?.destroy()
  await until(async () => (await post(node, 'a', 'b')).ok && child.exitCode !== null, 'the command has ended')
  t.hasStrict(await ended, { code: 0, stderr: 'Subscribed to a.\n' })
})

test('an access token from `ringhold token` allows its channels until it is revoked', async (t) => {
  const tokens = join(stateFolder(t), 'tokens')
  const created = await called(['token', 'billing', 'subscribe=orders:*', 'publish=invoices', '--file', tokens], {})
  const token = ['--token', created.stdout.trim()]
  const node = await startNode(t, { tokens })
  t.hasStrict(await called(at(node, 'publish', 'invoices', 'a', ...token), {}), { code: 0, stdout: '0 receivers\n' })
  for (const words of [
    ['publish', 'orders:1', 'a'],
    ['subscribe', 'invoices'],
  ])
    t.match(await called(at(node, ...words, ...token), {}), { code: 1, stderr: 'RINGHOLD_FORBIDDEN' })
  const { code, output } = await subscribe(node, ['orders:1', ...token])
  writeFileSync(tokens, 'anonymous none\n')
  t.equal(await code, 1)
  t.match(output.stderr, 'RINGHOLD_UNAUTHORIZED')
})
