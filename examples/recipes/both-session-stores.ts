// A store for express-session that writes to Redis and to Ringhold, and reads from one of them. Use it with the steps
// in docs/migrating-from-redis.md#move-sessions. It has only the methods that express-session calls.
//
// Three rules keep a logout in force, also beside `ringhold import` and `ringhold export`:
//
// 1. Every change goes first to the store that is read, which is the source of the copy. The copy checks its source
//    after each write, so it notices a change that came too early for its target.
// 2. A session that has been stored before is saved only where it still exists. Otherwise a slow request would bring it
//    back after a logout.
// 3. After a write to the second store, the session must still exist in the first. Otherwise the write may have hit
//    an outdated copy, which the command then takes for the application's own and keeps.
import { callbackify, promisify } from 'node:util'
import type { SessionStore } from '@ringhold/sdk/session'
import { RedisStore } from 'connect-redis'
import session, { type SessionData } from 'express-session'

/** The calls that both stores offer. Only `create` adds a session. */
interface Side {
  get(id: string): Promise<SessionData | null | undefined>
  create(id: string, data: SessionData): Promise<unknown>
  replace(id: string, data: SessionData): Promise<unknown>
  touch(id: string, data: SessionData): Promise<unknown>
  destroy(id: string): Promise<unknown>
}

export interface BothStoresOptions {
  /** A store of connect-redis 9 or later. */
  readonly redis: RedisStore
  /** The result of `sessionStore`, for a client without `failOpen` and without a near cache. */
  readonly ringhold: SessionStore
  /** Either `redis` or `ringhold`. */
  readonly readFrom: string | undefined
}

const ignore = () => {}

export class BothStores extends session.Store {
  readonly #first: Side
  readonly #second: Side
  /** The ID under which each session object was read or saved. */
  readonly #storedIds = new WeakMap<object, string>()

  constructor({ redis, ringhold, readFrom }: BothStoresOptions) {
    super()
    if (readFrom !== 'redis' && readFrom !== 'ringhold')
      throw new TypeError(`readFrom is ${JSON.stringify(readFrom)}, but must be "redis" or "ringhold"`)
    this.#first = readFrom === 'redis' ? redisSide(redis) : ringholdSide(ringhold)
    this.#second = readFrom === 'redis' ? ringholdSide(ringhold) : redisSide(redis)
  }

  override get(id: string, done: (error: unknown, data?: SessionData | null) => void): void {
    callbackify(async () => {
      const data = await this.#first.get(id)
      if (data) this.#storedIds.set(data, id)
      return data
    })(done)
  }

  /** express-session calls this to turn the result of `get` into the session of a request. */
  override createSession(...[request, data]: Parameters<session.Store['createSession']>) {
    const id = this.#storedIds.get(data)
    const created = super.createSession(request, data)
    if (id !== undefined) this.#storedIds.set(created, id)
    return created
  }

  override set(id: string, data: SessionData, done: (error?: unknown) => void = ignore): void {
    callbackify(async () => {
      await this.#write(this.#storedIds.get(data) === id ? 'replace' : 'create', id, data)
      this.#storedIds.set(data, id)
    })(done)
  }

  override touch(id: string, data: SessionData, done: (error?: unknown) => void = ignore): void {
    callbackify(() => this.#write('touch', id, data))(done)
  }

  override destroy(id: string, done: (error?: unknown) => void = ignore): void {
    callbackify(async () => {
      await this.#first.destroy(id)
      await this.#second.destroy(id)
    })(done)
  }

  async #write(method: 'create' | 'replace' | 'touch', id: string, data: SessionData): Promise<void> {
    // The request may change its session between the two writes.
    const snapshot: SessionData = JSON.parse(JSON.stringify(data))
    await this.#first[method](id, snapshot)
    await this.#second[method](id, snapshot)
    if (!(await this.#first.get(id))) await this.#second.destroy(id)
  }
}

function redisSide(store: RedisStore): Side {
  // connect-redis cannot save conditionally, so a second store with the same options adds `XX` to its `SET`.
  const conditional = new RedisStore({
    ...store,
    client: {
      set: (key: string, value: string, options?: object) =>
        store.client.set(key, value, { ...options, condition: 'XX' }),
      del: (keys: string[]) => store.client.del(keys),
    },
  })
  return {
    get: (id) => store.get(id),
    create: (id, data) => store.set(id, data),
    replace: (id, data) => conditional.set(id, data),
    touch: (id, data) => store.touch(id, data),
    destroy: (id) => store.destroy(id),
  }
}

function ringholdSide(store: SessionStore): Side {
  const compareAndSet = promisify(store.compareAndSet.bind(store))
  return {
    get: promisify(store.get.bind(store)),
    create: promisify(store.set.bind(store)),
    // `set` is conditional only for a session that this store has read. A session's generation is its ID.
    replace: (id, data) =>
      compareAndSet(id, id, data).catch((error) => {
        if (error.code !== 'ENOENT') throw error
      }),
    touch: promisify(store.touch.bind(store)),
    destroy: promisify(store.destroy.bind(store)),
  }
}
