/** The options of a client, their defaults and their checks. Everything is checked once, at construction. */

import { checkFailOpen, timeoutMsMax } from './call-options.ts'
import { type Codec, checkCodec } from './codecs/codec.ts'
import { type AddressMap, badOption, originOf } from './fleet/addresses.ts'
import type { NearCacheOptions } from './near-cache/near-cache.ts'
import { checkTtlMs, defaultLimits } from './protocol/index.ts'
import type { TransportName } from './transport/connection.ts'
import { type Token, tokenPattern } from './transport/credentials.ts'
import type { TlsOptions } from './transport/upgrade.ts'

export interface RingholdOptions {
  /**
   * Seeds: URLs of some nodes, e.g. `['http://127.0.0.1:7001']`; three are enough for any fleet. They are only where
   * the client starts and what it falls back to for ever; all other nodes are learnt. Only scheme, host and port.
   */
  readonly nodes: string | readonly string[]
  /** Name of the key space of the client's own methods. Default: 'default'. */
  readonly cache?: string | undefined
  /**
   * Where nodes are reached when their advertised URLs do not work from here (containers, tunnels): an object from
   * advertised URL or node name to URL, or a function, which may return undefined to leave the URL as it is.
   */
  readonly addressMap?: AddressMap | undefined
  /**
   * Milliseconds until a call rejects with RINGHOLD_TIMEOUT, retries included. Of a time that the process stands still, 250
   * count at most: it could not hear the answer then. Default: 2,000.
   */
  readonly timeoutMs?: number | undefined
  /** Milliseconds for the first topology in `connect()`, for each later refresh and for each new connection. Default: 1,000. */
  readonly connectTimeoutMs?: number | undefined
  /** Milliseconds between checks of the topology at rest; changes are mostly seen earlier, in replies. Default: 5,000. */
  readonly checkIntervalMs?: number | undefined
  /**
   * By which nodes know who the client is, where they ask for it: the token, or a function that gives the present one. The function
   * is called for each new connection, and for requests every ten seconds at most. Default: none is shown.
   */
  readonly token?: Token | undefined
  /**
   * For nodes with https URLs, as `tls.connect` of Node.js takes them: the authority `ca`, and `cert` and `key` where nodes want to
   * see a certificate. Default: the authorities that Node.js trusts.
   */
  readonly tls?: TlsOptions | undefined
  /**
   * How commands travel. 'stream': as frames over one upgraded connection to each node; where something on the way
   * declines the upgrade, as frames in requests, until a later try succeeds. 'post': in requests only. Default: 'stream'.
   */
  readonly transport?: TransportName | undefined
  /** Streams to each node; more than one only helps where one connection is limited on its way. Default: 1. */
  readonly streams?: number | undefined
  /** Most connections to each node for commands in requests. Default: 16. */
  readonly connectionsMax?: number | undefined
  /** Most calls under way at once (each key of a multi-key call counts); more reject with RINGHOLD_QUEUE_FULL. Default: 10,000. */
  readonly inFlightMax?: number | undefined
  /**
   * Most bytes of values on their way to nodes; a text or JSON of up to 1,024 characters counts these. More reject with
   * RINGHOLD_QUEUE_FULL. Default: 67,108,864 (64 MiB).
   */
  readonly inFlightBytesMax?: number | undefined
  /**
   * Microseconds for which the process stays awake, its event loop turning, while a single call waits for its answer: on an
   * idle machine that halves the time of a lone call. It is done only where measurements of its own say that it pays, and
   * never with one processor. 0: the process sleeps. Default: 100.
   */
  readonly awakeUs?: number | undefined
  /** Largest value in bytes that is sent or read; what the cache takes, 1 to 8 MiB, bounds it as well. Default: 1,048,576 (1 MiB). */
  readonly valueBytesMax?: number | undefined
  /**
   * Whether a fleet that cannot be reached is a miss: `get` answers undefined, writes answer that nothing was stored,
   * `connect()` resolves and goes on trying. What was swallowed is counted in `stats().failedOpen` and emitted as
   * `error`. Mistakes of the caller still reject. Key spaces and calls may say otherwise. Default: false.
   */
  readonly failOpen?: boolean | undefined
  /** Time to live in milliseconds of what the client's own methods store without one. Default: it never expires. */
  readonly ttlMs?: number | undefined
  /**
   * Keeps values that the client's own methods read in this process; nodes tell which have changed. Objects come frozen then.
   * Default: none are kept.
   */
  readonly nearCache?: NearCacheOptions | undefined
  /**
   * How objects and BigInts are stored, in all key spaces that do not say otherwise: `typedJson` keeps Date, Map, Set and BigInt,
   * and so does `msgpack` of `@ringhold/sdk/msgpack`. What it cannot read is a miss, and emitted as `error`. Default: as JSON.
   */
  readonly codec?: Codec | undefined
}

/** Settings are options with their defaults filled in and their URLs in normal form. */
export interface Settings {
  readonly seeds: readonly string[]
  readonly cache: unknown
  readonly addressMap: AddressMap
  readonly timeoutMs: number
  readonly connectTimeoutMs: number
  readonly checkIntervalMs: number
  readonly token: Token | undefined
  readonly tls: TlsOptions | undefined
  readonly transport: TransportName
  readonly streams: number
  readonly connectionsMax: number
  readonly inFlightMax: number
  readonly inFlightBytesMax: number
  readonly awakeUs: number
  readonly valueBytesMax: number
  readonly failOpen: boolean
  readonly ttlMs: number | undefined
  readonly nearCache: NearCacheOptions | undefined
  readonly codec: Codec | undefined
}

/** seedsMax bounds the list of seeds: it is a way in, not the list of nodes. */
export const seedsMax = 256

/** NumberName is the name of an option that is a whole number and has a default. */
type NumberName = Exclude<
  {
    [Name in keyof RingholdOptions]-?: RingholdOptions[Name] extends number | undefined ? Name : never
  }[keyof RingholdOptions],
  'ttlMs'
>

const numbers: Readonly<Record<NumberName, { readonly default: number; readonly min?: number; readonly max: number }>> =
  {
    timeoutMs: { default: 2000, max: timeoutMsMax },
    connectTimeoutMs: { default: 1000, max: timeoutMsMax },
    checkIntervalMs: { default: 5000, max: timeoutMsMax },
    streams: { default: 1, max: 64 },
    connectionsMax: { default: 16, max: 1024 },
    inFlightMax: { default: 10_000, max: 1_000_000 },
    inFlightBytesMax: { default: 67_108_864, max: 2 ** 40 },
    awakeUs: { default: 100, min: 0, max: 1_000 },
    valueBytesMax: { default: defaultLimits.valueBytesMax, max: 2 ** 30 },
  }

const names = new Set<string>([
  'nodes',
  'cache',
  'addressMap',
  'failOpen',
  'ttlMs',
  'nearCache',
  'codec',
  'token',
  'tls',
  'transport',
  ...Object.keys(numbers),
])

/** settingsOf checks options and fills in the defaults. Throws RINGHOLD_BAD_OPTION, saying which one and what is allowed. */
export function settingsOf(options: RingholdOptions): Settings {
  if (typeof options !== 'object' || options === null) throw badOption('the options must be an object with `nodes`')
  for (const name of Object.keys(options)) {
    if (!names.has(name)) throw badOption(`there is no option \`${name}\`; there are ${[...names].join(', ')}`)
  }
  const { addressMap = {}, failOpen = false, transport = 'stream', ttlMs } = options
  if (typeof addressMap !== 'function' && (typeof addressMap !== 'object' || addressMap === null)) {
    throw badOption('`addressMap` must be an object from URL or node name to URL, or a function')
  }
  if (typeof addressMap === 'object')
    for (const [from, to] of Object.entries(addressMap))
      if (to !== undefined) originOf(to, `addressMap[${JSON.stringify(from)}]`)
  checkFailOpen(failOpen)
  if (ttlMs !== undefined) checkTtlMs(ttlMs)
  checkCodec(options.codec)
  if (transport !== 'stream' && transport !== 'post') throw badOption("`transport` must be 'stream' or 'post'")
  const { token, tls } = options
  if (token !== undefined && typeof token !== 'function' && !(typeof token === 'string' && tokenPattern.test(token)))
    throw badOption('`token` must be a token as `ringhold token` makes them, or a function that gives one')
  if (tls !== undefined && (typeof tls !== 'object' || tls === null)) throw badOption('`tls` must be an object')
  return {
    token,
    tls,
    seeds: seedsOf(options.nodes),
    cache: options.cache ?? 'default',
    addressMap,
    timeoutMs: numberOf(options, 'timeoutMs'),
    connectTimeoutMs: numberOf(options, 'connectTimeoutMs'),
    checkIntervalMs: numberOf(options, 'checkIntervalMs'),
    transport,
    streams: numberOf(options, 'streams'),
    connectionsMax: numberOf(options, 'connectionsMax'),
    inFlightMax: numberOf(options, 'inFlightMax'),
    inFlightBytesMax: numberOf(options, 'inFlightBytesMax'),
    awakeUs: numberOf(options, 'awakeUs'),
    valueBytesMax: numberOf(options, 'valueBytesMax'),
    failOpen,
    ttlMs,
    nearCache: options.nearCache,
    codec: options.codec,
  }
}

function seedsOf(nodes: unknown): string[] {
  const list = typeof nodes === 'string' ? [nodes] : nodes
  if (!Array.isArray(list) || list.length === 0 || list.length > seedsMax) {
    throw badOption(`\`nodes\` must be a list of 1 to ${seedsMax} URLs, like ['http://127.0.0.1:7001']`)
  }
  return [...new Set(list.map((address, index) => originOf(address, `nodes[${index}]`)))]
}

function numberOf(options: RingholdOptions, name: NumberName): number {
  const { default: usual, min = 1, max } = numbers[name]
  const value = options[name] === undefined ? usual : options[name]
  if (!Number.isInteger(value) || value < min || value > max) {
    throw badOption(`\`${name}\` must be a whole number from ${min} to ${max}, not ${String(value)}`)
  }
  return value
}
