/** Generates requests of every kind for every interface, and abandons them at random points. */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls'
import type { CacheNode } from '#node/node.js'
import {
  type Command,
  channelProtocol,
  FrameWriter,
  framesContentType,
  writeOpen,
  writePublish,
  writeTopic,
} from '#sdk/protocol/index.js'
import { encoded, type Words } from '../resp/redis-client.ts'
import { bytesOf, helloBytes } from '../session/frames.ts'

export const keys = ['a', 'b', 'c', 'd', 'e', 'f']

/** Every value of a key repeats the key's letter, so the bytes of another request or of a returned buffer stand out. */
export function isValueOf(key: string, value: Uint8Array): boolean {
  return value.length > 0 && Buffer.alloc(value.length, key).equals(value)
}

export interface Target {
  readonly port: number
  readonly respPort: number
  readonly secureContext: SecureContext | undefined
  /** The latest TLS session of each port. Resuming it skips the certificates, which cost more than most requests. */
  readonly sessions: Map<number, Buffer>
  readonly token: string | undefined
}

export function targetOf(
  node: CacheNode,
  { ca, token }: { ca: Buffer | undefined; token: string | undefined },
): Target {
  const ports = { port: Number(new URL(node.clientUrl).port), respPort: node.respPort ?? 0 }
  return { ...ports, secureContext: ca && createSecureContext({ ca }), sessions: new Map(), token }
}

type Random = () => number
const pick = <T>(random: Random, items: readonly T[]): T => items[Math.floor(random() * items.length)] as T
const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')

/** Returns the bytes that a client would send for each kind of request, as binary strings. */
function requestsOf(random: Random, token: string | undefined): Record<string, () => string> {
  const key = pick(random, keys)
  const value = key.repeat(pick(random, [10, 5_000, 20_000, 100_000, 600_000]))
  const head = (line: string, fields: string): string =>
    `${line} HTTP/1.1\r\nhost: localhost\r\n${token ? `authorization: Bearer ${token}\r\n` : ''}${fields}\r\n`
  const http = (line: string, body = '', fields = ''): string =>
    head(line, `content-length: ${body.length}\r\n${fields}`) + body
  const json = (line: string, body: unknown) => http(line, JSON.stringify(body), 'content-type: application/json\r\n')
  const upgrade = (protocol: string) => head('GET /v1/stream', `connection: Upgrade\r\nupgrade: ${protocol}\r\n`)
  const redis = (...commands: Words[]) => [...(token ? [`AUTH ${token}`] : []), ...commands].map(encoded).join('')
  const path = `/v1/caches/default/keys/${key}`
  const many = <T>(item: (key: string) => T): T[] => [...keys, ...keys, ...keys].map(item)
  const set = { type: 'set', cache: 'default', key, value: Buffer.from(value), contentType: 'text/plain' } as const
  const frames = (commands: Command[]) => text(helloBytes()) + text(bytesOf(commands, { isDirect: false }))
  const mixed = () => frames([set, ...many((key) => ({ type: 'get', cache: 'default', key }) as const), set])
  return {
    put: () => http(`PUT ${path}?ack=${pick(random, ['all', 'one', 'none'])}`, value),
    'conditional put': () => http(`PUT ${path}`, value, 'if-match: *\r\n'),
    'chunked put': () =>
      `${head(`PUT ${path}`, 'transfer-encoding: chunked\r\n')}${value.length.toString(16)}\r\n${value}\r\n0\r\n\r\n`,
    'put with a bad query': () => http(`PUT ${path}?ack=some`, value),
    'put with a bad TTL': () => http(`PUT ${path}`, value, 'ttl-ms: soon\r\n'),
    'put to another cache': () => http('PUT /v1/caches/other/keys/k', value),
    'oversized put': () => http(`PUT ${path}`, key.repeat(1_100_000)),
    'pipelined puts': () => http(`PUT ${path}`, value) + http(`GET ${path}`) + http(`PUT ${path}`, value),
    'pipelined gets': () => many((key) => http(`GET /v1/caches/default/keys/${key}`)).join(''),
    'get with a lease': () => http(`GET ${path}-absent`, '', 'ringhold-lease: 100\r\n'),
    'get-and-touch': () => json(`POST ${path}/get-and-touch`, { ttlMs: 600_000 }),
    take: () => http(`POST ${path}/take`) + http(`PUT ${path}`, value),
    increment: () => json(`POST ${path}-count/increment`, { by: 1 }),
    batch: () =>
      json('POST /v1/caches/default/batch', {
        commands: [{ type: 'set', key, base64: btoa(value) }, ...keys.map((key) => ({ type: 'get', key }))],
      }),
    listings: () => http('GET /v1/caches/default/keys?limit=1000') + http('GET /v1/caches/default/keys/hash/fields'),
    publish: () => http('POST /v1/channels/news', value) + http('POST /v1/channels/secret', value),
    'event stream': () => head('GET /v1/channels/news', ''),
    'requests behind an event stream': () =>
      head('GET /v1/channels/news', '') + http(`PUT ${path}`, value, 'ttl-ms: soon\r\n') + http(`GET ${path}`),
    'posted frames': () => http('POST /v1/commands', mixed(), `content-type: ${framesContentType}\r\n`),
    stream: () => upgrade('ringhold/1') + mixed(),
    'stream with refusals': () => `${upgrade('ringhold/1')}${frames([{ ...set, cache: 'other' }, set])}\0\0\0\0`,
    'channel stream': () => {
      const writer = new FrameWriter()
      writeOpen(writer, { publisher: Math.floor(random() * 2 ** 40), term: 0, name: '' })
      writeTopic(writer, 'subscribe', 1, { isPattern: false, bytes: 'news' })
      for (const channel of ['news', 'secret']) writePublish(writer, 2, { channel, value, contentType: 'text/plain' })
      return upgrade(channelProtocol) + text(writer.bytes)
    },
    'Redis pipeline': () => redis(['SET', key, value], ...many((key) => `GET ${key}`), ['SET', key, value]),
    'Redis MGET': () => redis(['MGET', ...many(String)], 'KEYS *'),
    'Redis MULTI': () => redis('MULTI', ['SET', key, value], ...many((key) => `GET ${key}`), 'EXEC'),
    'Redis operations': () => redis(['GETSET', key, value], ['HSET', 'hash', 'field', value], 'HGETALL hash'),
    'Redis script': () => redis(['EVAL', "return redis.call('GETSET', KEYS[1], ARGV[1])", '1', key, value]),
    'Redis refusals': () => `${redis('SELECT 3', ['SET', key, value], ['LPUSH', key, value])}*x\r\n`,
    'Redis publish': () => redis(['PUBLISH', 'news', value], 'SUBSCRIBE news'),
  }
}

export const kinds = Object.keys(requestsOf(() => 0, undefined))

/** Sends all or a part of a request, reads all, a part or none of the reply, and closes the connection. */
export async function abandon(target: Target, kind: string, random: Random): Promise<void> {
  const request = (requestsOf(random, target.token)[kind] as () => string)()
  const sent = random() < 0.6 ? request : request.slice(0, Math.floor(random() * request.length))
  const [waitMs, readBytes] = [pick(random, [0, 1, 10, 60]), pick(random, [0, 1, 200_000, 1e9])]
  const ending = pick(random, ['close', 'reset', 'half-close'] as const)
  const { secureContext, sessions } = target
  const port = kind.startsWith('Redis') ? target.respPort : target.port
  const tcp = connect(port, '127.0.0.1').on('error', () => {})
  await once(tcp, 'connect')
  let socket: Socket = tcp
  if (secureContext !== undefined) {
    socket = connectTls({ socket: tcp, secureContext, session: sessions.get(port), servername: 'localhost' })
    socket.on('session', (session) => sessions.set(port, session))
    await once(socket, 'secureConnect')
  }
  socket.on('error', () => {})
  if (readBytes > 0) socket.on('data', () => socket.bytesRead >= readBytes && socket.pause())
  socket.write(sent, 'latin1')
  if (ending === 'half-close') socket.end()
  // The pause is the random point at which the client gives up.
  await pause(waitMs)
  if (ending === 'reset' && !tcp.destroyed) tcp.resetAndDestroy()
  socket.destroy()
}
