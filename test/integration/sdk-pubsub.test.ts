/** Tests the SDK's `publish` and `subscribe` against real nodes. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { lineOf } from '#node/auth/token-list.js'
import type { CacheNode } from '#node/index.js'
import { type Message, type RingholdError, type RingholdOptions, typedJson } from '#sdk/index.js'
import { channelBytesMax, messageBytesMax } from '#sdk/protocol/index.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { stateFolder } from '../cli/ringhold.ts'
import { directOnly, Ringhold } from './client.ts'
import { addNode, sharedFleet } from './in-process-fleet.ts'

function clientOf(t: Test, node: CacheNode | undefined, options: Partial<RingholdOptions> = {}): Ringhold {
  const timeouts = { timeoutMs: patienceMs, connectTimeoutMs: patienceMs }
  const client = new Ringhold({ nodes: node?.clientUrl ?? '', ...timeouts, ...options })
  t.teardown(() => client.destroy())
  return client
}

const nothing = () => undefined

test('messages keep their types and order, and reach channels and patterns on other nodes', async (t) => {
  const nodes = await sharedFleet(3)
  const [publisher, first, second] = nodes.map((node) => clientOf(t, node, { codec: typedJson })) as [
    Ringhold,
    Ringhold,
    Ringhold,
  ]
  const [byChannel, byPattern]: [unknown[], Message[]] = [[], []]
  await first.subscribe('größe:1', ({ value }) => byChannel.push(value))
  await second.subscribe({ pattern: 'größe:*' }, (message) => byPattern.push(message))
  const large = 'x'.repeat(messageBytesMax)
  const values = ['é\n', '', 7, null, new Map([[1, new Date(0)]]), Buffer.from([255]), Uint8Array.of(0), large]
  const all = [...values, ...Array.from({ length: 2_000 }, (_, at) => at)]
  const counts = await Promise.all(all.map((value) => publisher.publish('größe:1', value)))
  t.strictSame(new Set(counts), new Set([2]))
  await until(() => byChannel.length + byPattern.length === 2 * all.length, 'all messages have arrived')
  t.strictSame(byChannel, all)
  t.strictSame(
    byPattern,
    all.map((value) => ({ channel: 'größe:1', value })),
  )
  const url = directOnly.skip ? first.stats().pubsub.url : nodes[1]?.clientUrl
  t.strictSame(first.stats().pubsub, { url, subscriptions: 1, published: 0, received: all.length, gaps: 0 })
})

test('a message without a content type is text if it is valid UTF-8, and otherwise bytes', async (t) => {
  const [node] = await sharedFleet(3)
  const values: unknown[] = []
  await clientOf(t, node).subscribe('untyped', ({ value }) => values.push(value))
  const publication = { channel: 'untyped', contentType: '', isSharded: false, publisher: 0, term: 0 }
  for (const payload of ['{"a":"\xc3\xa9"}', '\xff']) node?.pubsub.broker.publish({ ...publication, payload }, nothing)
  await until(() => values.length === 2, 'both messages have arrived')
  t.strictSame(values, ['{"a":"é"}', Uint8Array.of(255)])
})

test('a subscription ends with close, its signal, its loop or its client, and others continue', async (t) => {
  const [node] = await sharedFleet(3)
  const client = clientOf(t, node, { clientName: 'ending' })
  const abort = new AbortController()
  const seen: string[] = []
  const closed = await client.subscribe('ending', () => seen.push('closed'))
  const aborted = await client.subscribe('ending', () => seen.push('aborted'), { signal: abort.signal })
  const looped = await client.subscribe('ending')
  const record = [...(node?.clients.values() ?? [])].find(({ name }) => name === 'ending')
  t.match(record, { interface: 'sdk', subscriptions: 1 })
  closed.close()
  abort.abort()
  t.equal(await client.publish('ending', 1), 1)
  for await (const { value } of looped) if (value === 1) break
  t.strictSame(await Promise.all([closed.closed, aborted.closed, looped.closed]), [undefined, undefined, undefined])
  t.equal(await client.publish('ending', 2), 0)
  t.strictSame([seen, record?.subscriptions], [[], 0])
  await t.rejects(client.subscribe('ending', { signal: abort.signal }), { name: 'AbortError' })

  const last = await client.subscribe('other')
  const published = client.publish('ending', 3)
  const unconfirmed = t.rejects(client.subscribe('third'), { code: 'RINGHOLD_CLOSED' })
  await client.close()
  t.strictSame([await published, await last.closed], [0, undefined])
  await unconfirmed
  await t.rejects(client.publish('ending', 4), { code: 'RINGHOLD_CLOSED' })
})

test('a failing handler and an undecodable message are reported, and the subscription continues', async (t) => {
  const client = clientOf(t, (await sharedFleet(3))[0])
  const seen: unknown[] = []
  const handler = ({ value }: Message) => {
    if (value === 'throw') throw new Error('thrown')
    return value === 'reject' ? Promise.reject(new Error('rejected')) : seen.push(value)
  }
  await client.subscribe('failing', handler, { onError: ({ code }) => seen.push(code) })
  await client.publish('failing', 'throw')
  await client.publish('failing', 'reject')
  await client.publish('failing', '{', { contentType: 'application/json' })
  await client.publish('failing', 'fine')
  t.strictSame(seen, ['RINGHOLD_HANDLER_FAILED', 'RINGHOLD_HANDLER_FAILED', 'RINGHOLD_BAD_REPLY', 'fine'])
})

test('a loop that falls behind reports a gap in the place of the dropped messages', async (t) => {
  const client = clientOf(t, (await sharedFleet(3))[0])
  const seen: unknown[] = []
  const subscription = await client.subscribe('slow', { bufferMax: 2, onGap: () => seen.push('gap') })
  await Promise.all([1, 2, 3, 4].map((value) => client.publish('slow', value)))
  for await (const { value } of subscription) {
    seen.push(value)
    if (value === 1) await client.publish('slow', 5)
    if (value === 5) subscription.close()
  }
  t.strictSame(seen, [1, 2, 'gap', 5])
})

test('invalid arguments are rejected', async (t) => {
  const client = clientOf(t, (await sharedFleet(3))[0])
  for (const channel of ['', 7, ['a'], '\ud800', 'é'.repeat(channelBytesMax / 2 + 1)] as string[]) {
    await t.rejects(client.publish(channel, 1), { code: 'RINGHOLD_BAD_CHANNEL' })
    await t.rejects(client.subscribe({ pattern: channel }), { code: 'RINGHOLD_BAD_CHANNEL' })
  }
  t.equal(await client.publish('é'.repeat(channelBytesMax / 2), 1), 0)
  await t.rejects(client.publish('a', new Uint8Array(messageBytesMax + 1)), { code: 'RINGHOLD_MESSAGE_TOO_LARGE' })
  await t.rejects(client.publish('a', undefined), { code: 'RINGHOLD_BAD_VALUE' })
  await t.rejects(client.publish('a', 1, { ttlMs: 1 } as object), { code: 'RINGHOLD_BAD_OPTION' })
  for (const options of [{ bufferMax: 0 }, { onGap: 1 }, { ongap: nothing }, 'b'] as object[])
    await t.rejects(client.subscribe('a', options), { code: 'RINGHOLD_BAD_OPTION' })
})

test('publishing, handlers and gaps are traced, without values', async (t) => {
  const [node] = await sharedFleet(3)
  const client = clientOf(t, node)
  const traces: unknown[] = []
  for (const name of ['tracing:ringhold:publish:asyncEnd', 'tracing:ringhold:message:asyncEnd', 'ringhold:gap']) {
    const listener = (trace: unknown) => traces.push(JSON.stringify(trace))
    subscribe(name, listener)
    t.teardown(() => void unsubscribe(name, listener))
  }
  const errors: string[] = []
  client.on('error', ({ code }) => errors.push(code))
  await client.subscribe({ pattern: 'trace*' }, ({ value }) => value)
  await client.publish('traced', 'secret')
  // A message of an earlier term is dropped, which is a gap.
  const publication = { channel: 'traces', payload: '', contentType: '', isSharded: false, publisher: 7 }
  node?.pubsub.broker.publish({ ...publication, channel: 'unheard', term: 1 }, nothing)
  node?.pubsub.broker.publish({ ...publication, term: 0 }, nothing)
  await until(() => errors.length > 0, 'the gap is reported')
  t.strictSame(errors, ['RINGHOLD_MESSAGES_MISSED'])
  t.strictSame(traces.sort(), ['{"channel":"traced","result":1}', '{"channel":"traced"}', '{"pattern":"trace*"}'])
})

test('a burst above the rate limit arrives in order, with the bytes that each call was given', async (t) => {
  const tokens = join(stateFolder(t), 'tokens')
  writeFileSync(tokens, lineOf('slow', 'slow', ['write', '1000/s']))
  const node = await addNode(t, [], 'n1', { tokens })
  const client = clientOf(t, node, { token: 'slow', inFlightMax: 1_100 })
  const seen: number[] = []
  await client.subscribe<Buffer>('burst', ({ value }) => seen.push(value.readUInt16BE()))
  const numbers = [...Array(1_400).keys()]
  const reused = Buffer.alloc(2)
  const publish = (number: number) => {
    reused.writeUInt16BE(number)
    return client.publish('burst', reused)
  }
  await Promise.all(numbers.map(publish))
  t.equal(seen.join(), numbers.join())
})

test('a rotated access token loses nothing, and a revoked one ends its subscriptions', async (t) => {
  const tokens = join(stateFolder(t), 'tokens')
  const write = (...lines: [name: string, words: string][]) =>
    writeFileSync(tokens, lines.map(([name, words]) => lineOf(name, name, words.split(' '))).join('\n'))
  write(['first', 'write'], ['revoked', 'read'], ['narrowed', 'read'])
  const node = await addNode(t, [], 'n1', { tokens })
  let token = 'first'
  const rotating = clientOf(t, node, { token: () => token })
  const [revoked, narrowed] = [clientOf(t, node, { token: 'revoked' }), clientOf(t, node, { token: 'narrowed' })]
  const seen: unknown[] = []
  await rotating.subscribe('a', ({ value }) => seen.push(value), { onGap: () => seen.push('gap') })
  const [ended, forbidden] = [await revoked.subscribe('b'), await narrowed.subscribe('b')]
  const filtered = await narrowed.subscribe({ pattern: '*:*' })
  await t.rejects(revoked.publish('a', 0), { code: 'RINGHOLD_FORBIDDEN' })
  await t.rejects(clientOf(t, node).subscribe('a'), { code: 'RINGHOLD_UNAUTHORIZED' })

  token = 'second'
  write(['second', 'write'], ['narrowed', 'subscribe=open:*'])
  await node.authorizer.files?.reload(pino({ level: 'silent' }))
  let published = 0
  const publish = () => rotating.publish('a', published++)
  const publishing = Promise.all(Array.from({ length: 100 }, publish))
  await t.rejects(ended[Symbol.asyncIterator]().next(), { code: 'RINGHOLD_UNAUTHORIZED' })
  t.equal(((await forbidden.closed) as RingholdError).code, 'RINGHOLD_FORBIDDEN')
  await publishing
  await until(() => node.pubsub.broker.stats.subscriptions === 2, 'the old connections are closed')
  await publish()
  await until(() => seen.length >= published, 'all messages have arrived')
  t.strictSame(seen, [...Array(published).keys()])
  t.strictSame([await rotating.publish('secret:1', 1), await rotating.publish('open:1', 2)], [0, 1])
  t.strictSame((await filtered[Symbol.asyncIterator]().next()).value, { channel: 'open:1', value: 2 })
})
