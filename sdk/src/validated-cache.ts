/** The type of a cache with a schema. At run time it is an ordinary `Cache`. */
import type { Cache } from './cache-type.ts'
import type { CacheOptions, CallOptions, EntryOptions, ManyOptions } from './call-options.ts'
import type { SetEntry, SetOptions, TakeOptions, TouchOptions } from './commands.ts'
import type { ListOptions } from './listing.ts'
import type { LoadContext, LoadedValues, LoadOptions, NoInference, WrapOptions } from './loading/get-or-set.ts'
import type { Entry, Lookup, SetResult } from './results.ts'
import type { UpdateOptions } from './updating/update.ts'
import type { StandardSchema } from './validation/standard-schema.ts'

/** The options of a cache with a schema. */
export interface ValidatedCacheOptions<Value, Input = Value> extends CacheOptions {
  /**
   * A Standard Schema for the values. A stored value that does not match it is a miss, and is emitted as `error`. A
   * written or loaded value that would not match it when read back rejects the call with RINGHOLD_BAD_VALUE.
   */
  readonly schema: StandardSchema<Input, Value>
}

/**
 * A cache with a schema. It takes and stores the schema's `Input`, and returns its output `Value`. The two differ only
 * if the schema transforms values or has defaults. Methods that never decode a value ignore the schema: `getBytes`,
 * `exportEntry`, `importEntry`, `keys`, `count`, counters, locks, limiters, the handles of collections, and the
 * conditions of writes.
 */
export interface ValidatedCache<Value, Input = Value>
  extends Omit<Cache<Value>, keyof ValidatedMethods<Value, Input>>,
    ValidatedMethods<Value, Input> {}

/** The type that `client.cache` returns for a schema. If its input and output are the same, it is also a `Cache`. */
export type CacheWithSchema<Value, Input = Value> = ([Value, Input] extends [Input, Value]
  ? AssignableToCache<Value>
  : unknown) &
  ValidatedCache<Value, Input>

/** A signature that is assignable to any method, but that no call can use. */
// biome-ignore lint/suspicious/noExplicitAny: any method must also be assignable to it
type Uncallable = (this: never, ...args: any[]) => any

/** Makes a cache with a schema assignable to `Cache`, without the type arguments that could override its schema. */
export interface AssignableToCache<Value> extends Cache<Value> {
  get: Uncallable
  getEntry: Uncallable
  lookup: Uncallable
  getMany: Uncallable
  getAndTouch: Uncallable
  take: Uncallable
  entries: Uncallable
  update: Uncallable
  getOrSet: Uncallable
  getOrSetMany: Uncallable
  refresh: Uncallable
  wrap: Uncallable
}

/** What a call returns if its loader returns `Loaded`. A loader that finds nothing may return undefined. */
type LoadResult<Value, Loaded> = undefined extends Loaded ? Value | undefined : Value

/** The options with which a loader may return null for "not found". */
type CachesMisses = { readonly missingTtlMs: number }

/** The methods whose types follow from the schema. They have no type argument that could override it. */
interface ValidatedMethods<Value, Input> {
  /** Returns the value of a key, or undefined if it is missing or invalid. */
  get(key: string, options?: CallOptions): Promise<Value | undefined>
  /** Works like `get`, and also returns the version, remaining TTL, content type and tags. */
  getEntry(key: string, options?: EntryOptions): Promise<Entry<Value> | undefined>
  /** Works like `getEntry`, but also reports the reason for a miss if the node still remembers it. */
  lookup(key: string, options?: CallOptions): Promise<Lookup<Value>>
  /** Works like `get` for many keys, and returns the values in the order of the keys. */
  getMany(keys: Iterable<string>, options?: CallOptions & ManyOptions): Promise<(Value | undefined)[]>
  /** Works like `get`, and atomically sets a new TTL, even for an invalid value. */
  getAndTouch(key: string, options?: TouchOptions): Promise<Value | undefined>
  /** Works like `get`, and atomically deletes the key, even if its value is invalid. */
  take(key: string, options?: TakeOptions): Promise<Value | undefined>
  /** Iterates over the keys that have valid values. */
  entries(options?: ListOptions): AsyncGenerator<[key: string, value: Value]>
  /** Stores a value. Rejects with RINGHOLD_BAD_VALUE if it is invalid. */
  set(key: string, value: Input, options?: SetOptions): Promise<SetResult>
  /** Stores entries of the form `[key, value, options?]`. If any value is invalid, none is stored. */
  setMany(entries: Iterable<SetEntry<Input>>, options?: SetOptions & ManyOptions): Promise<SetResult[]>
  /**
   * Performs an atomic read-modify-write. `compute` receives the schema's output, or undefined for a missing or invalid
   * value, and returns a new input. It is called again after a conflict, so it must not have side effects. Stored
   * fields that the schema strips stay with an object that it edits or spreads, except inside arrays.
   */
  update(
    key: string,
    compute: (value: Value | undefined) => Input | undefined | Promise<Input | undefined>,
    options?: UpdateOptions,
  ): Promise<Value | undefined>
  /** Returns the cached value. If it is missing or invalid, one caller loads, validates and stores a new one. */
  getOrSet<Loaded extends Input | undefined = Input>(
    key: string,
    load: (context: LoadContext) => Loaded | PromiseLike<Loaded>,
    options?: LoadOptions<NoInference<Loaded>>,
  ): Promise<LoadResult<Value, Loaded>>
  getOrSet<Loaded extends Input | null | undefined>(
    key: string,
    load: (context: LoadContext) => Loaded | PromiseLike<Loaded>,
    options: LoadOptions<NoInference<Loaded>> & CachesMisses,
  ): Promise<LoadResult<Value | null, Loaded>>
  /** Loads, validates and stores a new value now, while other readers keep getting the old one. */
  refresh<Loaded extends Input | undefined = Input>(
    key: string,
    load: (context: LoadContext) => Loaded | PromiseLike<Loaded>,
    options?: LoadOptions<NoInference<Loaded>>,
  ): Promise<LoadResult<Value, Loaded>>
  refresh<Loaded extends Input | null | undefined>(
    key: string,
    load: (context: LoadContext) => Loaded | PromiseLike<Loaded>,
    options: LoadOptions<NoInference<Loaded>> & CachesMisses,
  ): Promise<LoadResult<Value | null, Loaded>>
  /** Works like `getOrSet` for many keys, and returns the values in the order of the keys. */
  getOrSetMany<Loaded extends Input | undefined = Input>(
    keys: Iterable<string>,
    loadMissing: (keys: string[], context: LoadContext) => LoadedValues<Loaded> | PromiseLike<LoadedValues<Loaded>>,
    options?: LoadOptions<NoInference<Loaded>, [key: string]>,
  ): Promise<LoadResult<Value, Loaded>[]>
  getOrSetMany<Loaded extends Input | null | undefined>(
    keys: Iterable<string>,
    loadMissing: (keys: string[], context: LoadContext) => LoadedValues<Loaded> | PromiseLike<LoadedValues<Loaded>>,
    options: LoadOptions<NoInference<Loaded>, [key: string]> & CachesMisses,
  ): Promise<LoadResult<Value | null, Loaded>[]>
  /** Returns a function that caches the results of `load` with `getOrSet`. */
  wrap<Args extends unknown[], Loaded extends Input | undefined = Input>(
    load: (...args: Args) => Loaded | PromiseLike<Loaded>,
    options: WrapOptions<Args, NoInference<Loaded>>,
  ): (...args: Args) => Promise<LoadResult<Value, Loaded>>
  wrap<Args extends unknown[], Loaded extends Input | null | undefined>(
    load: (...args: Args) => Loaded | PromiseLike<Loaded>,
    options: WrapOptions<Args, NoInference<Loaded>> & CachesMisses,
  ): (...args: Args) => Promise<LoadResult<Value | null, Loaded>>
}
