/** A key space of the fleet: the methods that applications call. */

import { type BatchOptions, executeMany } from './call/batch.ts'
import {
  type CacheOptions,
  type CacheSettings,
  type CallOptions,
  type CallSettings,
  cacheSettingsOf,
  callSettingsOf,
  checkCountOptions,
  type EntryOptions,
  entrySettingsOf,
  givenSettings,
  type ManyOptions,
  noOptions,
  strictSettingsOf,
} from './call-options.ts'
import {
  type CacheContext,
  type CountedSet,
  type CountOptions,
  type DeleteOptions,
  deleteCommand,
  getCommand,
  getWithTagsCommand,
  incrementCommand,
  listOf,
  type SetEntry,
  type SetOptions,
  setCommand,
  setCommandOf,
  type TakeOptions,
  type Target,
  type TouchOptions,
  takeCommand,
  touchCommand,
} from './commands.ts'
import type { Engine, ResultDecoder } from './engine.ts'
import { badOption } from './fleet/addresses.ts'
import { clear, countOf, invalidate, type ListingContext, type ListOptions, pagesOf } from './listing.ts'
import { getOrSet, type LoadContext, type LoadOptions, type WrapOptions } from './loading/get-or-set.ts'
import type { NearCache } from './near-cache/near-cache.ts'
import { ownCopy } from './own-copy.ts'
import { ackOf, type Command, checkCacheName, type GetCommand, type RingholdError } from './protocol/index.ts'
import {
  bytesReading,
  type Count,
  countReading,
  deleteReading,
  type Entry,
  type Lookup,
  presenceReading,
  RingholdPartialError,
  readingsWith,
  type SetResult,
  setReading,
  touchReading,
  type ValueDecoders,
} from './readings.ts'
import { isTraced, traced } from './tracing/channels.ts'
import { type UpdateOptions, update } from './update.ts'

/** Values that `entries` holds at a time. */
const entriesAtOnce = 100

/**
 * Cache is one key space. All key spaces of a client share its connections. Keys are texts of any characters. `Value` is what
 * the methods take and return unless they are told otherwise. Every method rejects with a RingholdError: see its `code`.
 */
export class Cache<Value = unknown> {
  /** Name of the key space. */
  readonly name: string
  readonly #engine: Engine
  readonly #target: Target
  readonly #settings: CacheSettings
  readonly #place: CacheContext
  readonly #readings: ValueDecoders

  /** @internal Use `Ringhold.connect()` and `client.cache(name)`. */
  constructor(engine: Engine, name: unknown, options: CacheOptions = noOptions) {
    checkCacheName(name)
    this.name = name
    this.#engine = engine
    this.#settings = cacheSettingsOf(options, engine.settings)
    const { ttlMs, codec } = this.#settings
    this.#target = { cache: name, limits: engine.limits, ttlMs, codec }
    this.#readings = readingsWith(codec, (error) => engine.events.report(error))
    const near = engine.near.open(name, options.nearCache)
    this.#place = { engine, target: this.#target, settings: this.#settings, near, readings: this.#readings }
  }

  /** get returns the value of a key; undefined on a miss. */
  get<T = Value>(key: string, options: CallOptions = noOptions): Promise<T | undefined> {
    return this.#get(key, options, this.#readings.value as ResultDecoder<GetCommand, T | undefined>)
  }

  /** getEntry returns the value of a key with version, time to live and content type; undefined on a miss. */
  getEntry<T = Value>(key: string, options: EntryOptions = noOptions): Promise<Entry<T> | undefined> {
    return this.#entry(key, options, this.#readings.entry as ResultDecoder<GetCommand, Entry<T> | undefined>)
  }

  /** getBytes is getEntry with the bytes as they are stored, whatever their content type. */
  getBytes(key: string, options: EntryOptions = noOptions): Promise<Entry<Uint8Array> | undefined> {
    return this.#entry(key, options, bytesReading)
  }

  /** lookup is getEntry that tells of a miss why the key is missing, as far as the node remembers. */
  lookup<T = Value>(key: string, options: CallOptions = noOptions): Promise<Lookup<T>> {
    return this.#get(key, options, this.#readings.lookup as ResultDecoder<GetCommand, Lookup<T>>, getWithTagsCommand)
  }

  /** has tells whether a key has a value. It costs what a get costs. */
  has(key: string, options: CallOptions = noOptions): Promise<boolean> {
    return this.#get(key, options, presenceReading)
  }

  /** set stores a value: objects as JSON unless there is a `codec`, Buffer, Uint8Array and strings as they are. Bytes must not change until it resolves. */
  set(key: string, value: Value, options: SetOptions = noOptions): Promise<SetResult> {
    try {
      const settings = callSettingsOf(options, this.#settings)
      return this.#write(setCommand(this.#target, key, value, options), settings, setReading)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  /** delete removes a key, and tells whether this call removed a value; with `ack: 'none'` it cannot tell, and says false. */
  delete(key: string, options: DeleteOptions = noOptions): Promise<boolean> {
    try {
      const settings = callSettingsOf(options, this.#settings)
      return this.#write(deleteCommand(this.#target, key, options), settings, deleteReading)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  /**
   * update writes what a function makes of the value, undefined where there is none, and does so again if somebody else has written
   * meanwhile: the function must have no other effect. Returns the new value. If the function returns undefined nothing is written.
   */
  async update<T = Value>(
    key: string,
    compute: (value: T | undefined) => T | undefined | Promise<T | undefined>,
    options: UpdateOptions = noOptions,
  ): Promise<T | undefined> {
    return update(this.#place, key, compute, options)
  }

  /**
   * increment adds to a whole number, which is created where there is none, and returns what it has become. Nodes do it one after
   * another, so that none is lost. Rejects with RINGHOLD_NOT_A_NUMBER where the key has another value.
   */
  increment(key: string, by: number | bigint = 1, options: CountOptions = noOptions): Promise<Count> {
    try {
      checkCountOptions(options)
      const command = incrementCommand(this.#target, key, by, options)
      return this.#write(command, givenSettings(options, this.#settings), countReading)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  /** decrement is increment with the sign turned round. */
  decrement(key: string, by: number | bigint = 1, options: CountOptions = noOptions): Promise<Count> {
    return this.increment(key, typeof by === 'bigint' ? -by : 0 - by, options)
  }

  /** touch gives an entry another time to live, and tells whether there is one. Its version changes. */
  async touch(key: string, options: TouchOptions = noOptions): Promise<boolean> {
    const settings = callSettingsOf(options, this.#settings)
    return this.#write(touchCommand('touch', this.#target, key, options), settings, touchReading)
  }

  /** getAndTouch returns the value of a key, and gives it another time to live; undefined on a miss. */
  async getAndTouch<T = Value>(key: string, options: TouchOptions = noOptions): Promise<T | undefined> {
    const settings = callSettingsOf(options, this.#settings)
    const command = touchCommand('get-and-touch', this.#target, key, options)
    return this.#write(command, settings, this.#readings.changedValue) as Promise<T | undefined>
  }

  /**
   * Atomically reads and deletes the key, like Redis `GETDEL`, and returns undefined on a miss. Only one concurrent
   * caller gets the value. A value larger than `valueBytesMax` stays, and the call rejects with
   * RINGHOLD_VALUE_TOO_LARGE.
   */
  async take<T = Value>(key: string, options: TakeOptions = noOptions): Promise<T | undefined> {
    const settings = callSettingsOf(options, this.#settings)
    const command = takeCommand(this.#target, key, options)
    return this.#write(command, settings, this.#readings.changedValue) as Promise<T | undefined>
  }

  /** getMany returns the values of keys in their order, undefined for misses. Rejects with RINGHOLD_PARTIAL where some failed. */
  async getMany<T = Value>(
    keys: Iterable<string>,
    options: CallOptions & ManyOptions = noOptions,
  ): Promise<(T | undefined)[]> {
    const settings = callSettingsOf(options, this.#settings)
    const asked = listOf(keys, 'keys')
    const commands = asked.map((key) => getCommand(this.#target, key))
    const { onProgress } = options
    const reading = this.#readings.value as ResultDecoder<GetCommand, T | undefined>
    const { near } = this.#place
    if (near === undefined) return this.#executeMany(asked, commands, { settings, onProgress, ...reading })
    const given = new Map(commands.map(({ key }, at) => [key, asked[at] as string]))
    return nearMany(near, commands, reading, (open, keeping) => {
      const openKeys = open.map(({ key }) => given.get(key) as string)
      return this.#executeMany(openKeys, open, { settings, onProgress, ...keeping })
    })
  }

  /**
   * setMany stores entries `[key, value, options?]`, e.g. a Map or `Object.entries(record)`. Options of an entry win
   * over those of the call. Where a key comes twice its last entry is stored. Rejects with RINGHOLD_PARTIAL where some failed.
   */
  async setMany(
    entries: Iterable<SetEntry<Value>>,
    options: SetOptions & ManyOptions = noOptions,
  ): Promise<SetResult[]> {
    const settings = callSettingsOf(options, this.#settings)
    const given = listOf(entries, 'entries (of a record: Object.entries(record))')
    const commands = given.map((entry) => setCommandOf(this.#target, entry, options))
    const ownSettings = new Map<CountedSet, CallSettings>()
    for (const [at, [, , own]] of given.entries()) {
      if (own !== undefined) ownSettings.set(commands[at] as CountedSet, entrySettingsOf(own, settings))
    }
    return this.#executeMany(
      given.map(([key]) => key),
      commands,
      { settings, ownSettings, onProgress: options.onProgress, ...setReading },
    )
  }

  /** deleteMany removes keys, and returns how many this call removed a value of. Rejects with RINGHOLD_PARTIAL where some failed. */
  async deleteMany(keys: Iterable<string>, options: DeleteOptions & ManyOptions = noOptions): Promise<number> {
    const settings = callSettingsOf(options, this.#settings)
    const asked = [...new Set(listOf(keys, 'keys'))]
    const commands = asked.map((key) => deleteCommand(this.#target, key, options))
    const deleted = await this.#executeMany(asked, commands, {
      settings,
      onProgress: options.onProgress,
      ...deleteReading,
    })
    return deleted.filter((wasThere) => wasThere).length
  }

  /**
   * getOrSet returns the value of a key, or loads, stores and returns it. Of all callers in this process that miss it at once one
   * loads. Without its cache an application gets what it loads. Rejects with what the load throws, unless there is an old value
   * to serve: see `staleMs` and `staleIfErrorMs`.
   */
  getOrSet<T = Value>(
    key: string,
    load: (context: LoadContext) => T | Promise<T>,
    options: LoadOptions = noOptions,
  ): Promise<T> {
    return getOrSet(this.#place, key, load, options)
  }

  /** wrap makes a function that keeps its results here, under the keys that `key` makes of its arguments. */
  wrap<Args extends unknown[], T>(
    load: (...args: Args) => T | Promise<T>,
    options: WrapOptions<Args>,
  ): (...args: Args) => Promise<T> {
    const { key, ...others } = options ?? {}
    if (typeof load !== 'function' || typeof key !== 'function') {
      throw badOption('wrap needs a function, and `key`, which makes a key of its arguments')
    }
    return async (...args) => getOrSet(this.#place, key(...args), () => load(...args), others)
  }

  /** keys returns all keys, or those with a prefix, in no order. One that is there all the time comes once; `timeoutMs` is for each page. */
  async *keys(options: ListOptions = noOptions): AsyncGenerator<string> {
    for await (const keys of pagesOf(this.#space, options)) yield* keys
  }

  /** entries returns keys and their values, as keys does. */
  async *entries<T = Value>(options: ListOptions = noOptions): AsyncGenerator<[key: string, value: T]> {
    const { prefix, ...others } = options
    for await (const keys of pagesOf(this.#space, options)) {
      for (let at = 0; at < keys.length; at += entriesAtOnce) {
        const asked = keys.slice(at, at + entriesAtOnce)
        const values = await this.getMany<T>(asked, others)
        for (const [index, value] of values.entries()) if (value !== undefined) yield [asked[index] as string, value]
      }
    }
  }

  /** count returns how many keys there are, or how many with a prefix. */
  count(options: ListOptions = noOptions): Promise<number> {
    return countOf(this.#space, options)
  }

  /** clear deletes everything in this key space, or the keys with a prefix. */
  clear(options: ListOptions = noOptions): Promise<void> {
    this.#engine.loads.overtakeAll(this.name)
    return this.#engine.near.clearing(this.name, clear(this.#space, options))
  }

  /** invalidateTag deletes everything in this key space that has a tag, or one of several. */
  async invalidateTag(tag: string | readonly string[], options: CallOptions = noOptions): Promise<void> {
    const tags = typeof tag === 'string' ? [tag] : listOf(tag, 'tags')
    this.#engine.loads.overtakeAll(this.name, tags)
    return this.#engine.near.clearing(this.name, invalidate(this.#space, tags, options))
  }

  get #space(): ListingContext {
    return { engine: this.#engine, cache: this.name, settings: this.#settings }
  }

  /** What is loaded meanwhile must not overwrite it. */
  #write<C extends Command, R>(command: C, settings: CallSettings, reading: ResultDecoder<C, R>): Promise<R> {
    this.#engine.loads.overtake(command)
    return this.#engine.run(command, settings, reading)
  }

  async #entry<T>(
    key: string,
    options: EntryOptions,
    reading: ResultDecoder<GetCommand, Entry<T> | undefined>,
  ): Promise<Entry<T> | undefined> {
    if (options === noOptions) return this.#get(key, options, reading, getWithTagsCommand)
    const { node, ...others } = options
    if (node === undefined) return this.#get(key, others, reading, getWithTagsCommand)
    const settings = strictSettingsOf(others, this.#settings)
    try {
      return await ownCopy({ engine: this.#engine, node, settings }, getCommand(this.#target, key), reading)
    } catch (error) {
      return this.#engine.failOpen(error, undefined, { ack: 'all', failOpen: settings.failOpen })
    }
  }

  #get<R>(
    key: string,
    options: CallOptions,
    reading: ResultDecoder<GetCommand, R>,
    commandOf = getCommand,
  ): Promise<R> {
    try {
      const settings = callSettingsOf(options, this.#settings)
      const command = commandOf(this.#target, key)
      const { near } = this.#place
      // What is near is not as it is stored.
      if (near !== undefined && (reading as unknown) !== bytesReading)
        return near.read(this.#engine, command, settings, reading)
      return this.#engine.run(command, settings, reading)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  async #executeMany<C extends Command, R>(
    keys: readonly string[],
    commands: readonly C[],
    { settings, ownSettings, read, whenUnreachable, onProgress }: ResultDecoder<C, R> & BatchOptions<C, R>,
  ): Promise<R[]> {
    if (onProgress !== undefined && typeof onProgress !== 'function') throw badOption('`onProgress` must be a function')
    this.#engine.begin()
    for (const command of commands) if (command.type !== 'get') this.#engine.loads.overtake(command)
    const execute = () => executeMany(this.#engine, commands, { settings, ownSettings, read, onProgress })
    const { values, failures } = await (isTraced() ? traced(commands, execute) : execute())
    if (failures.size === 0) return values as R[]
    const failed = new Map<string, RingholdError>()
    let isAwaited = false
    let failOpen = true
    const answers = commands.map((command, index) => {
      const failure = failures.get(command.key)
      const value = values[index] as R
      if (failure === undefined) return value
      // By the key as it was given: a long one is stored under another.
      failed.set(keys[index] as string, failure)
      isAwaited ||= ackOf(command) !== 'none'
      failOpen &&= ackOf(command) === 'none' || (ownSettings?.get(command) ?? settings).failOpen
      // Of a key that is asked for twice one answer may have come.
      return value === undefined ? whenUnreachable : value
    })
    const error = new RingholdPartialError(failed, values)
    for (const failure of failures.values()) if (isAwaited && !failure.retryable) throw error
    return this.#engine.failOpen(error, answers, { ack: isAwaited ? 'all' : 'none', failOpen })
  }
}

/** Sends a batch of gets to the fleet. */
type Ask<R> = (commands: readonly GetCommand[], reading: ResultDecoder<GetCommand, R>) => Promise<readonly R[]>

/** Serves gets from a near cache where possible, and fetches the remaining keys from the fleet in one batch. */
export async function nearMany<R>(
  near: NearCache,
  commands: readonly GetCommand[],
  reading: ResultDecoder<GetCommand, R>,
  ask: Ask<R>,
): Promise<R[]> {
  const found = commands.map(({ key }) => near.find(key))
  const open = commands.filter((_, at) => found[at] === undefined)
  const whole = (answers: readonly unknown[]) => {
    const next = answers.values()
    return found.map((kept, at) => (kept ? reading.read(kept, commands[at] as GetCommand) : next.next().value) as R)
  }
  try {
    const questions = open.map((command) => near.question(command))
    return whole(await ask(questions, near.keeping(reading)))
  } catch (error) {
    throw error instanceof RingholdPartialError ? new RingholdPartialError(error.failures, whole(error.values)) : error
  }
}
