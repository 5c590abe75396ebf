/**
 * A session store for express-session and @fastify/session:
 *
 *      app.use(session({ secret, store: sessionStore(client.cache('sessions'), { Store: session.Store }) }))
 *      fastify.register(fastifySession, { secret, store: sessionStore(client.cache('sessions')) })
 *
 * A session expires together with its cookie.
 */
import { EventEmitter } from 'node:events'
import type { Cache } from '../cache.ts'

/** The part of a session object that the store reads. */
export interface Session {
  readonly cookie: { readonly expires?: Date | string | null | undefined }
}

type Done<T = void> = (error?: unknown, result?: T) => void

export interface SessionStore extends EventEmitter {
  get(id: string, done: Done<Session | null>): void
  set(id: string, session: Session, done?: Done): void
  touch(id: string, session: Session, done?: Done): void
  destroy(id: string, done?: Done): void
  all(done: Done<Session[]>): void
  length(done: Done<number>): void
  clear(done?: Done): void
}

export interface SessionOptions {
  /** The `session.Store` class of express-session, which requires its stores to extend that class. */
  readonly Store?: (new () => EventEmitter) | undefined
  /** The TTL in milliseconds for a session whose cookie has no expiry date. Default: 86,400,000 (one day). */
  readonly ttlMs?: number | undefined
}

const day = 86_400_000

/** Returns a session store. Give it a dedicated cache, because `all`, `length` and `clear` act on every key. */
export function sessionStore(cache: Cache, { Store = EventEmitter, ttlMs = day }: SessionOptions = {}): SessionStore {
  const lifeMs = ({ cookie }: Session) => (cookie.expires ? new Date(cookie.expires).getTime() - Date.now() : ttlMs)

  async function write(id: string, session: Session, method: (leftMs: number) => Promise<unknown>): Promise<void> {
    const leftMs = Math.ceil(lifeMs(session))
    await (leftMs > 0 ? method(leftMs) : cache.delete(id))
  }

  async function all(): Promise<Session[]> {
    const sessions: Session[] = []
    for await (const [id, session] of cache.entries<Session>()) sessions.push({ ...session, id } as Session)
    return sessions
  }

  class RingholdSessionStore extends Store implements SessionStore {
    get(id: string, done: Done<Session | null>): void {
      answer(
        cache.get<Session>(id).then((session) => session ?? null),
        done,
      )
    }

    set(id: string, session: Session, done?: Done): void {
      // Store only the session's JSON form, because the live object also has methods and a reference to the request.
      const kept = JSON.parse(JSON.stringify(session))
      answer(
        write(id, session, (leftMs) => cache.set(id, kept, { ttlMs: leftMs })),
        done,
      )
    }

    touch(id: string, session: Session, done?: Done): void {
      answer(
        write(id, session, (leftMs) => cache.touch(id, { ttlMs: leftMs })),
        done,
      )
    }

    destroy(id: string, done?: Done): void {
      answer(
        cache.delete(id).then(() => undefined),
        done,
      )
    }

    all(done: Done<Session[]>): void {
      answer(all(), done)
    }

    length(done: Done<number>): void {
      answer(cache.count(), done)
    }

    clear(done?: Done): void {
      answer(cache.clear(), done)
    }
  }
  return new RingholdSessionStore()
}

/**
 * Passes a promise's result to a Node.js-style callback on the next tick, so that an exception in the callback is not
 * mistaken for a store failure.
 */
function answer<T>(result: Promise<T>, done: Done<T> = () => undefined): void {
  result.then(
    (value) => process.nextTick(done, null, value),
    (error) => process.nextTick(done, error),
  )
}
