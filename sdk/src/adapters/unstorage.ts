/**
 * A driver for unstorage, the storage layer of Nitro, Nuxt and Astro's sessions:
 *
 *      createStorage({ driver: ringholdDriver({ cache: client.cache('pages') }) })
 *
 *      useStorage().mount('sessions', ringholdDriver({ name: 'sessions' })) // connects from the environment
 */
import type { Cache } from '../cache-type.ts'
import { codecOfCache } from '../codecs/codec.ts'
import { Ringhold } from '../index.ts'
import type { RingholdOptions } from '../options.ts'
import { badOption } from '../protocol/bad-option.ts'
import { RingholdError } from '../protocol/index.ts'
import {
  aCache,
  anyValue,
  aString,
  checkedOptions,
  clientRules,
  connectionAdvice,
  type OptionTable,
  sameAdvice,
} from './option-checks.ts'
import { cacheNameLengthMax, hasVariable, siteNameIn } from './site-name.ts'
import { VersionHeader } from './unstorage-versions.ts'
import { warnAndThrowOf, warningsOf } from './warnings.ts'
import { replaceCached } from './writes.ts'

/** The driver's options. If it creates its own client, it passes on client options such as `token` and `tls`. */
export interface UnstorageOptions extends Omit<RingholdOptions, 'nodes' | 'cache'> {
  /** The prefix of every key, followed by a colon. Mounts that share a cache need different ones. Default: none. */
  readonly base?: string | undefined
  /** A cache from the application's existing client. */
  readonly cache?: Cache | undefined
  /**
   * The URLs of the seed nodes. If `cache` is not given, the driver creates its own client with them. If they are
   * absent or empty too, it creates that client on its first use, as `Ringhold.fromEnv` does.
   *
   * If the environment has no addresses either, calls reject with RINGHOLD_BAD_OPTION. With `nodes`, the driver reads
   * no variable.
   */
  readonly nodes?: string | string[] | undefined
  /**
   * The name of the cache that the driver's own client uses. Default: 'unstorage'.
   *
   * Without `nodes`, the value of RINGHOLD_UNSTORAGE_NAME and a hyphen precede it, so that the environments of one
   * build share nothing. A name that equals that value, or starts with it and a hyphen, is used as it is.
   */
  readonly name?: string | undefined
  /** The TTL in seconds for items that are stored without `ttl`. Default: no expiry. */
  readonly ttl?: number | undefined
  /**
   * Marks the stored items, for example with a build's ID. Reads treat the items of other versions as missing, whereas
   * listing, removing and clearing cover all versions. Default: none.
   *
   * The version is a header before each stored value, so a driver without this option would read it as part of the
   * value.
   */
  readonly version?: string | undefined
}

const optionTable: OptionTable = {
  subject: 'ringholdDriver',
  rules: {
    name: aString,
    base: aString,
    version: aString,
    ttl: { expected: 'a number of seconds of at least 0', accepts: (value) => typeof value === 'number' && value >= 0 },
    ...clientRules,
    cache: { ...aCache, expected: `${aCache.expected} (for a cache's name, use \`name\`)` },
    // Nitro passes a mount's whole configuration, which includes the driver's path.
    driver: anyValue,
  },
  advice: {
    ...connectionAdvice,
    ...sameAdvice(['prefix', 'keyPrefix'], 'use `base`'),
    db: 'use `name`',
    client: 'use `cache: client.cache(name)`',
  },
}

type StorageValue = null | string | number | boolean | object

interface ItemOptions {
  readonly ttl?: number | undefined
}

/** The driver interface that unstorage calls. A `base` is a key prefix that ends with a colon, or is empty. */
export interface UnstorageDriver {
  readonly name: string
  readonly options: UnstorageOptions
  getInstance(): Cache
  hasItem(key: string): Promise<boolean>
  getItem(key: string): Promise<StorageValue>
  getItems(items: { key: string }[]): Promise<{ key: string; value: StorageValue }[]>
  getItemRaw(key: string): Promise<unknown>
  setItem(key: string, value: string, options?: ItemOptions): Promise<void>
  setItemRaw(key: string, value: unknown, options?: ItemOptions): Promise<void>
  removeItem(key: string): Promise<void>
  getMeta(key: string): Promise<{ ttl?: number } | null>
  getKeys(base: string): Promise<string[]>
  clear(base: string): Promise<void>
  dispose(): Promise<void>
}

/**
 * Returns a driver for unstorage. Without `cache`, it creates its own client, which `dispose` closes. The client option
 * `ttlMs` can then replace `ttl`, and with `failOpen`, the driver prints one warning for each kind of failure.
 *
 * Without `cache` and `nodes`, it throws RINGHOLD_BAD_OPTION if RINGHOLD_NODES is set but RINGHOLD_UNSTORAGE_NAME is
 * missing or invalid. In Nitro's builds, in the development server of Nuxt or Nitro 2, and with NODE_ENV=development,
 * only its calls reject.
 */
export function ringholdDriver(options: UnstorageOptions = {}): UnstorageDriver {
  const { base, ttl, version, driver: _, ...connection } = checkedDriverOptions(options)
  const { cache, close } = sourceOf(connection)
  const prefix = prefixOf(base)
  const header = version === undefined ? undefined : new VersionHeader(version, () => cache()[codecOfCache]())
  const itemOf = (stored: unknown) => (header ? header.remove(stored) : stored) as StorageValue | undefined
  async function set(key: string, given: unknown, item?: ItemOptions): Promise<void> {
    let value = given
    try {
      if (header) value = header.add(given)
    } catch (error) {
      // Like every refused write, this one must not leave the old value.
      await cache().delete(prefix + key)
      throw error
    }
    await replaceCached(cache(), { key: prefix + key, value, ttl: item?.ttl ?? ttl }, 1_000)
  }
  const read = async (key: string) => itemOf(await cache().get(prefix + key))
  const get = async (key: string) => (await read(key)) ?? null
  const within = (base = '') => (prefix + base === '' ? {} : { prefix: prefix + base })
  return {
    name: 'ringhold',
    options,
    getInstance: cache,
    hasItem: async (key) => (header ? (await read(key)) !== undefined : cache().has(prefix + key)),
    getItem: get,
    async getItems(items) {
      const values = await cache().getMany(items.map(({ key }) => prefix + key))
      return items.map(({ key }, at) => ({ key, value: itemOf(values[at]) ?? null }))
    },
    getItemRaw: get,
    setItem: set,
    setItemRaw: set,
    async removeItem(key) {
      await cache().delete(prefix + key)
    },
    async getMeta(key) {
      const entry = await cache().getEntry(prefix + key)
      if (entry === undefined || itemOf(entry.value) === undefined) return null
      return entry.ttlMs === undefined ? {} : { ttl: entry.ttlMs / 1_000 }
    },
    async getKeys(base) {
      const keys: string[] = []
      for await (const key of cache().keys(within(base))) keys.push(key.slice(prefix.length))
      return keys
    },
    clear: async (base) => cache().clear(within(base)),
    dispose: close,
  }
}

function checkedDriverOptions(options: UnstorageOptions): UnstorageOptions & { readonly driver?: unknown } {
  // Frameworks write the options into a build as JSON, in which Infinity and an unset address become null.
  const isObject = typeof options === 'object' && options !== null && !Array.isArray(options)
  const given = isObject ? Object.fromEntries(Object.entries(options).filter(([, value]) => value !== null)) : options
  const checked: UnstorageOptions = checkedOptions(given, optionTable)
  if (checked.ttl && checked.ttlMs !== undefined)
    throw badOption('`ttl` and `ttlMs` both set the default TTL; remove one of the two')
  return checked
}

/** Where a driver gets its cache. */
interface CacheSource {
  /** Throws RINGHOLD_BAD_OPTION if the client cannot be created, and RINGHOLD_CLOSED if it is too late to create it. */
  cache(): Cache
  /** Closes the driver's own client, if it has one. */
  close(): Promise<void>
}

function sourceOf({ cache: given, ...options }: UnstorageOptions): CacheSource {
  if (given) {
    const [unused] = Object.keys(options)
    if (unused === undefined) return { cache: () => given, close: async () => {} }
    throw badOption(
      `\`${unused}\` has no effect on an existing \`cache\`; set it where you create that cache or its client`,
    )
  }
  const { nodes = [], name = 'unstorage', nearCache, ttlMs, ...others } = options
  const hasNodes = [nodes].flat().some((address) => String(address ?? '').trim() !== '')
  const cacheOf = (client: Ringhold, cacheName: string) => client.cache(cacheName, { nearCache, ttlMs })
  let own: { readonly client: Ringhold; readonly cache: Cache } | undefined
  let isClosed = false
  function cache(): Cache {
    if (own !== undefined) return own.cache
    if (isClosed) throw new RingholdError('RINGHOLD_CLOSED', { executed: 'no' })
    const client = hasNodes ? new Ringhold({ ...others, nodes }) : Ringhold.fromEnv(others)
    // Most calls do not reject in an outage, and the application cannot listen to this client.
    if (others.failOpen) client.on('error', warningsOf('the unstorage driver'))
    own = { client, cache: cacheOf(client, hasNodes ? name : nameInEnvironment(name)) }
    return own.cache
  }
  // A wrong option throws at once. Variables are read later, because a build creates drivers without them, so a client
  // that never connects validates the options in that case.
  if (hasNodes) cache()
  else cacheOf(new Ringhold({ ...others, nodes: '127.0.0.1:0' }), name)
  if (!hasNodes) checkNameOfServer(name)
  return {
    cache,
    async close() {
      isClosed = true
      await own?.client.close()
    },
  }
}

/** Returns the cache's name in this environment. Throws RINGHOLD_BAD_OPTION unless RINGHOLD_UNSTORAGE_NAME is valid. */
function nameInEnvironment(name: string): string {
  const site = siteNameIn('RINGHOLD_UNSTORAGE_NAME')
  const whole = name === site || name.startsWith(`${site}-`) ? name : `${site}-${name}`
  if (whole.length <= cacheNameLengthMax) return whole
  throw badOption(
    `RINGHOLD_UNSTORAGE_NAME and \`name\` give the cache name "${whole}", which has more than ${cacheNameLengthMax} characters; shorten one of the two`,
  )
}

/** Throws if a production server has a fleet but no valid name, so that it fails at its start and a rollout stops. */
function checkNameOfServer(name: string): void {
  if (!hasVariable('RINGHOLD_NODES') || isBuildOrDevelopment()) return
  try {
    nameInEnvironment(name)
  } catch (error) {
    // Astro logs this error as "Unknown error".
    warnAndThrowOf('the unstorage driver', name)(error)
  }
}

/**
 * Returns whether this process builds a site or is a development server. Nitro creates the drivers of its configuration
 * there too. It defines that global wherever it loads the configuration, which a built server never does.
 */
function isBuildOrDevelopment(): boolean {
  // Nitro 3 prerenders in a worker thread, where it registers its application under that name.
  const isBuild = 'defineNitroConfig' in globalThis || 'prerender' in Object(Reflect.get(globalThis, '__nitro__'))
  return isBuild || hasVariable('NITRO_DEV_WORKER_ID') || process.env.NODE_ENV === 'development'
}

/** Returns the key prefix for the `base` option, with colons in place of slashes as in all of unstorage's keys. */
function prefixOf(base: string | undefined): string {
  return (base ?? '')
    .split(/[:/\\]/)
    .map((segment) => segment && `${segment}:`)
    .join('')
}

export default ringholdDriver
