/**
 * The options of a client, with their defaults and validation. All options are validated once, when the client is
 * created.
 */

import type { NearCacheOptions } from './call-options.ts'
import { checkFailOpen, timeoutMsMax } from './call-options.ts'
import { type Codec, checkCodec } from './codecs/codec.ts'
import type { Routing } from './fleet/fleet.ts'
import { withoutCredentials } from './protocol/addresses.ts'
import { badOption, shown } from './protocol/bad-option.ts'
import { checkTtlMs, defaultLimits, uncountedOption } from './protocol/index.ts'
import { type AddressMap, baseUrlOf } from './transport/address.ts'
import type { TransportName } from './transport/connection.ts'
import { bearerTokenOf, type Token } from './transport/credentials.ts'
import { refusePlaintext, type TlsOrigin, tlsOriginOption } from './transport/plaintext.ts'
import { type Tls, tlsOf } from './transport/tls.ts'

export interface RingholdOptions {
  /**
   * The addresses of the seed nodes, such as `['http://127.0.0.1:7001']`, or one string that separates them with commas
   * or spaces. `host:port` without a scheme means https if `tls` is set, and http otherwise. An address may end in a
   * proxy's path prefix. The client discovers the other nodes from the seeds, and can always fall back to them. Three
   * are enough for any fleet. If all are https URLs, the client never uses http.
   */
  readonly nodes: string | readonly string[]
  /** The name of the cache that the client's own methods use. Default: 'default'. */
  readonly cache?: string | undefined
  /**
   * Overrides the URLs that nodes advertise, for containers and tunnels. Either an object that maps a node's name or
   * URL to a URL, or a function, which may return undefined to keep the advertised URL.
   */
  readonly addressMap?: AddressMap | undefined
  /**
   * Where calls are sent. 'direct' sends each key to the node that owns it. 'forwarded' sends all calls to one address
   * in `nodes`, such as a load balancer, and the nodes forward them; near caches and hedged reads are then off. 'auto'
   * is direct while the nodes' own addresses work, and forwarded otherwise. Default: 'auto'.
   */
  readonly routing?: Routing | 'auto' | undefined
  /**
   * Milliseconds until a call rejects with RINGHOLD_TIMEOUT, including retries. If the event loop stalls, at most 250
   * ms of the stall count. Default: 2,000, which does not count the wait behind a burst that the nodes are answering.
   */
  readonly timeoutMs?: number | undefined
  /**
   * How many milliseconds a read waits for the key's coordinator before the client also asks a replica (a hedged read).
   * It is at most half of the call's timeout. Set 0 to disable hedged reads, and the routing around a silent node that
   * depends on them. Default: 50.
   */
  readonly hedgeAfterMs?: number | undefined
  /**
   * The timeout in milliseconds for each new connection and each fetch of the topology. Default: 1,000, besides up to
   * ten seconds for a slow name lookup.
   *
   * The wait for that lookup does not add to the 5 s for which `connect` keeps trying if neither this option nor
   * `failOpen` is set. Other calls wait for a lookup only until their `timeoutMs`.
   */
  readonly connectTimeoutMs?: number | undefined
  /**
   * How often an idle client polls the topology, in milliseconds. It learns of most changes sooner, from replies.
   * Default: 5,000.
   */
  readonly checkIntervalMs?: number | undefined
  /**
   * The access token, or a function that returns the current one. The function is called for each new connection, and
   * at most every ten seconds for HTTP requests. Surrounding whitespace is ignored. Default: none.
   */
  readonly token?: Token | undefined
  /**
   * Options of `tls.connect` for nodes with https URLs: `ca` for a private certificate authority, and `cert` and `key`
   * for mutual TLS. They take the PEM text, not a path. A function that returns them is called for each new
   * connection, and must finish within `connectTimeoutMs`. With this option, an http URL in `nodes` or `addressMap`
   * throws. Default: the CAs that Node.js trusts.
   */
  readonly tls?: Tls | undefined
  /**
   * How commands are sent. 'stream' uses an upgraded connection to each node; if a proxy declines the upgrade, it uses
   * HTTP requests until a later upgrade succeeds. 'post' always uses HTTP requests. Default: 'stream'.
   */
  readonly transport?: TransportName | undefined
  /**
   * Upgraded connections per node, up to 64. More than one helps only if the network throttles each connection.
   * Default: 1.
   */
  readonly streams?: number | undefined
  /** The maximum number of connections per node for HTTP requests. Default: 16. */
  readonly connectionsMax?: number | undefined
  /**
   * The maximum number of calls in flight; each key of a multi-key call counts. Further calls reject with
   * RINGHOLD_QUEUE_FULL. Default: 10,000, beyond which the calls of a burst wait.
   */
  readonly inFlightMax?: number | undefined
  /**
   * The maximum total bytes of the values being sent. A string or JSON value of up to 1,024 characters counts as one
   * byte per character. Further calls reject with RINGHOLD_QUEUE_FULL. Default: 67,108,864 (64 MiB), beyond which the
   * calls of a burst wait.
   */
  readonly inFlightBytesMax?: number | undefined
  /**
   * How many microseconds the event loop busy-waits for the reply when a single call is in flight. That lowers the
   * latency of sequential calls, and costs CPU time. The client busy-waits only while its measurements show lower
   * latency, and never on a machine with one CPU. Set 0 to disable it. Default: 100.
   */
  readonly awakeUs?: number | undefined
  /** The name that `ringhold clients` and the slow log show: 1 to 255 visible ASCII characters. Default: none. */
  readonly clientName?: string | undefined
  /**
   * The largest value in bytes that the client sends or reads. The cache's own limit of 1 to 8 MiB also applies.
   * Default: 1,048,576 (1 MiB).
   */
  readonly valueBytesMax?: number | undefined
  /**
   * The estimated memory in bytes that the client may use for the values that it reads most often. It still asks a node
   * on every read, but need not receive and parse an unchanged value again. Set 0 to keep none. Default: 25,165,824
   * (24 MiB).
   */
  readonly hotValuesBytesMax?: number | undefined
  /**
   * Treats an unreachable fleet as a miss: reads return undefined, writes report that nothing was stored, and
   * `connect()` resolves and keeps trying. Suppressed failures are counted in `stats().failedOpen` and emitted as
   * `error`. Invalid arguments still reject. Caches and calls can override this. Default: false.
   */
  readonly failOpen?: boolean | undefined
  /**
   * The TTL in milliseconds for writes through the client's own methods that do not specify one. Default: no expiry.
   */
  readonly ttlMs?: number | undefined
  /**
   * Enables a near cache for the client's own methods. It keeps read values in this process until a node invalidates
   * them, and objects are then returned frozen. Default: disabled.
   */
  readonly nearCache?: NearCacheOptions | undefined
  /**
   * The codec for objects and BigInts, in every cache that does not set its own. Use `json` if other programs than the
   * SDK read the values. With any other codec, a value that cannot be decoded is a miss, and is emitted as `error`.
   * Default: plain JSON, or `typedJson` for a value that contains a Date, a Map or another type that JSON lacks.
   */
  readonly codec?: Codec | undefined
}

/** The client's options, with defaults applied and URLs normalized. */
export interface Settings {
  readonly seeds: readonly string[]
  readonly cache: unknown
  /** Present only with the internal `uncountedOption`. */
  readonly isUncounted?: true
  readonly addressMap: AddressMap
  readonly routing: Routing | 'auto'
  readonly timeoutMs: number
  readonly hasDefaultTimeout: boolean
  readonly hedgeAfterMs: number
  readonly connectTimeoutMs: number
  readonly hasDefaultConnectTimeout: boolean
  readonly checkIntervalMs: number
  readonly token: Token | undefined
  readonly tls: Tls | undefined
  readonly transport: TransportName
  readonly streams: number
  readonly connectionsMax: number
  readonly inFlightMax: number
  readonly inFlightBytesMax: number
  /** Which of the two in-flight limits the application has set. */
  readonly explicitLimits: { readonly calls: boolean; readonly bytes: boolean }
  readonly awakeUs: number
  readonly clientName: string | undefined
  readonly valueBytesMax: number
  readonly hotValuesBytesMax: number
  readonly failOpen: boolean
  readonly ttlMs: number | undefined
  readonly nearCache: NearCacheOptions | undefined
  readonly codec: Codec | undefined
}

/** The maximum number of seeds. Seeds are only entry points, so they need not list every node. */
export const seedsMax = 256

/** The names of the integer options that have a default. */
type NumberName = Exclude<
  {
    [Name in keyof RingholdOptions]-?: RingholdOptions[Name] extends number | undefined ? Name : never
  }[keyof RingholdOptions],
  'ttlMs'
>

const numbers: Readonly<Record<NumberName, { readonly default: number; readonly min?: number; readonly max: number }>> =
  {
    timeoutMs: { default: 2000, max: timeoutMsMax },
    hedgeAfterMs: { default: 50, min: 0, max: timeoutMsMax },
    connectTimeoutMs: { default: 1000, max: timeoutMsMax },
    checkIntervalMs: { default: 5000, max: timeoutMsMax },
    streams: { default: 1, max: 64 },
    connectionsMax: { default: 16, max: 1024 },
    inFlightMax: { default: 10_000, max: 1_000_000 },
    inFlightBytesMax: { default: 67_108_864, max: 2 ** 40 },
    awakeUs: { default: 100, min: 0, max: 1_000 },
    valueBytesMax: { default: defaultLimits.valueBytesMax, max: 2 ** 30 },
    hotValuesBytesMax: { default: 25_165_824, min: 0, max: 2 ** 40 },
  }

export const clientOptionNames = new Set<string>([
  'nodes',
  'cache',
  'addressMap',
  'routing',
  'failOpen',
  'ttlMs',
  'nearCache',
  'codec',
  'token',
  'tls',
  'transport',
  'clientName',
  ...Object.keys(numbers),
])

/**
 * Validates the client's options and applies the defaults. Throws RINGHOLD_BAD_OPTION with the option's name and
 * allowed values.
 */
export function settingsOf(options: RingholdOptions): Settings {
  if (typeof options !== 'object' || options === null) throw badOption('the options must be an object with `nodes`')
  for (const name of Object.keys(options)) {
    if (!clientOptionNames.has(name))
      throw badOption(`unknown client option \`${name}\`; valid options are ${[...clientOptionNames].join(', ')}`)
  }
  const { addressMap = {}, routing = 'auto', failOpen = false, transport = 'stream', ttlMs, clientName } = options
  if (typeof addressMap !== 'function' && (typeof addressMap !== 'object' || addressMap === null)) {
    throw badOption('`addressMap` must be a function, or an object that maps node names or URLs to URLs')
  }
  if (typeof addressMap === 'object')
    for (const [from, to] of Object.entries(addressMap))
      if (to !== undefined) baseUrlOf(to, `addressMap[${JSON.stringify(withoutCredentials(from))}]`)
  checkFailOpen(failOpen)
  if (ttlMs !== undefined) checkTtlMs(ttlMs, Date.now)
  checkCodec(options.codec)
  if (routing !== 'auto' && routing !== 'direct' && routing !== 'forwarded')
    throw badOption("`routing` must be 'auto', 'direct' or 'forwarded'")
  if (transport !== 'stream' && transport !== 'post') throw badOption("`transport` must be 'stream' or 'post'")
  if (clientName !== undefined && (typeof clientName !== 'string' || !/^[!-~]{1,255}$/.test(clientName)))
    throw badOption("`clientName` must have 1 to 255 ASCII characters and no spaces, such as 'checkout'")
  const tls = tlsOf(options.tls)
  const token = tokenOf(options.token)
  const seeds = seedsOf(options.nodes, tls === undefined ? 'http' : 'https')
  if (tls !== undefined) checkEncrypted(options, seeds, addressMap)
  return {
    token,
    tls,
    seeds,
    cache: options.cache ?? 'default',
    ...(uncountedOption in options && { isUncounted: true }),
    addressMap,
    routing,
    timeoutMs: numberOf(options, 'timeoutMs'),
    hasDefaultTimeout: options.timeoutMs === undefined,
    hedgeAfterMs: numberOf(options, 'hedgeAfterMs'),
    connectTimeoutMs: numberOf(options, 'connectTimeoutMs'),
    hasDefaultConnectTimeout: options.connectTimeoutMs === undefined,
    checkIntervalMs: numberOf(options, 'checkIntervalMs'),
    transport,
    clientName,
    streams: numberOf(options, 'streams'),
    connectionsMax: numberOf(options, 'connectionsMax'),
    inFlightMax: numberOf(options, 'inFlightMax'),
    inFlightBytesMax: numberOf(options, 'inFlightBytesMax'),
    explicitLimits: { calls: options.inFlightMax !== undefined, bytes: options.inFlightBytesMax !== undefined },
    awakeUs: numberOf(options, 'awakeUs'),
    valueBytesMax: numberOf(options, 'valueBytesMax'),
    hotValuesBytesMax: numberOf(options, 'hotValuesBytesMax'),
    failOpen,
    ttlMs,
    nearCache: options.nearCache,
    codec: options.codec,
  }
}

/** Throws if `tls` would have no effect on a configured address, because that is an http URL. */
function checkEncrypted(options: RingholdOptions, seeds: readonly string[], addressMap: AddressMap): void {
  const { [tlsOriginOption]: origin = 'option' } = options as { [tlsOriginOption]?: TlsOrigin }
  const mapped = typeof addressMap === 'function' ? [] : Object.values(addressMap)
  const mappedUrls = mapped.flatMap((url) => (url === undefined ? [] : baseUrlOf(url, 'addressMap')))
  refusePlaintext(seeds, origin === 'option' ? '`nodes`' : 'RINGHOLD_NODES or `nodes`', origin)
  refusePlaintext(mappedUrls, '`addressMap`', origin)
}

function seedsOf(nodes: unknown, scheme: 'http' | 'https'): string[] {
  const given: unknown = typeof nodes === 'string' ? [nodes] : nodes
  const list = Array.isArray(given) ? given.flatMap(addressesIn) : []
  if (list.length === 0 || list.length > seedsMax) {
    const found = Array.isArray(given) ? `${list.length} addresses` : typeof nodes
    throw badOption(`\`nodes\` must list 1 to ${seedsMax} addresses, such as ['http://127.0.0.1:7001'], not ${found}`)
  }
  const urls = list.map((address) => (isHostAndPort(address) ? `${scheme}://${address}` : address))
  return [...new Set(urls.map((url, index) => baseUrlOf(url, `nodes[${index}]`)))]
}

/** Splits a string at commas and whitespace, and drops the quotes that an env file can leave in a variable. */
function addressesIn(item: unknown): unknown[] {
  // Do not split an address with credentials (`user:password@host`). It is rejected later, and must stay in one piece
  // so that the error message can hide the password.
  if (typeof item !== 'string' || item.includes('@')) return [item]
  return item.split(/[\s,"']+/).filter((address) => address !== '')
}

function isHostAndPort(address: unknown): boolean {
  return typeof address === 'string' && /^[^/@]+:\d+(\/|$)/.test(address)
}

function tokenOf(token: Token | undefined): Token | undefined {
  if (token === undefined || typeof token === 'function') return token
  const bearer = bearerTokenOf(token)
  if (bearer !== undefined) return bearer
  const flaw = token === '' ? 'is empty' : 'has quotes, spaces or other invalid characters'
  throw badOption(
    `\`token\` must be an access token created by \`ringhold token\`, such as 'rh_…', or a function that returns one, but it ${typeof token === 'string' ? flaw : 'is not a string'}`,
  )
}

function numberOf(options: RingholdOptions, name: NumberName): number {
  const { default: defaultValue, min = 1, max } = numbers[name]
  const value = options[name] === undefined ? defaultValue : options[name]
  if (!Number.isInteger(value) || value < min || value > max) {
    throw badOption(`\`${name}\` must be an integer from ${min} to ${max}, not ${shown(value)}`)
  }
  return value
}
