/**
 * A pass is what somebody may do at a node: the rights of a token, or of those who show none. Each command needs one of three
 * scopes, of which the later ones include those before:
 *
 *      read       what is there, and how much
 *      write      change, delete, lease, invalidate by tag
 *      admin      clear a cache, or all keys with a prefix
 */
import { type ByteCommand, RingholdError } from '@ringhold/sdk/protocol'
import { quoted } from '../net/validation-errors.ts'

export const scopes = ['none', 'read', 'write', 'admin'] as const
export type Scope = (typeof scopes)[number]

export interface Pass {
  /** As the file of tokens names it. */
  readonly name: string
  /** In all caches but those that are named. */
  readonly scope: Scope
  readonly caches: ReadonlyMap<string, Scope>
  /** How many commands a second; undefined: any number. */
  readonly perSecond: number | undefined
}

/** everybody is the pass of all where there is no file of tokens. */
export const everybody: Pass = { name: 'everybody', scope: 'admin', caches: new Map(), perSecond: undefined }

/** Asked is what a client wants done: a command on a key, or something with a whole cache. */
export interface Asked {
  readonly type: ByteCommand['type'] | 'keys' | 'count' | 'clear' | 'invalidate'
  readonly cache: string
}

const needed: Readonly<Record<Asked['type'], Scope>> = {
  get: 'read',
  keys: 'read',
  count: 'read',
  set: 'write',
  delete: 'write',
  increment: 'write',
  touch: 'write',
  'get-and-touch': 'write',
  take: 'write',
  lease: 'write',
  invalidate: 'write',
  clear: 'admin',
}

/** allowed decides whether a pass is good for a command. */
export function allowed(pass: Pass, asked: Asked): boolean {
  if (pass === everybody) return true
  // A command of a stream reads the name of its cache when it is asked for: mostly nobody needs it.
  const scope = pass.caches.size === 0 ? undefined : pass.caches.get(asked.cache)
  return scopes.indexOf(scope ?? pass.scope) >= scopes.indexOf(needed[asked.type])
}

/** forbidden is the error of who has a pass that is not good for a command. */
export function forbidden({ name }: Pass, { type, cache }: Asked): RingholdError {
  const detail = `"${name}" does not have ${needed[type]} permission for the cache ${quoted(cache)}`
  return new RingholdError('RINGHOLD_FORBIDDEN', { detail })
}

/** Rate limits per access token, implemented as a token bucket that holds one second's worth of commands. */
interface Left {
  commands: number
  at: number
}

export class Quotas {
  readonly #now: () => number
  /** By name: a file that is read again gives nobody a new quota. */
  readonly #left = new Map<string, Left>()

  /** `now` is in milliseconds on the monotonic clock. Default: performance.now. */
  constructor(now = () => performance.now()) {
    this.#now = now
  }

  /** take counts a command. Throws RINGHOLD_QUOTA_EXCEEDED where there have been too many. */
  take({ name, perSecond }: Pass): void {
    if (perSecond === undefined) return
    const now = this.#now()
    const left = this.#left.get(name) ?? { commands: perSecond, at: now }
    this.#left.set(name, left)
    left.commands = Math.min(perSecond, left.commands + ((now - left.at) / 1_000) * perSecond)
    left.at = now
    if (left.commands < 1) {
      const detail = `"${name}" is limited to ${perSecond} commands per second`
      throw new RingholdError('RINGHOLD_QUOTA_EXCEEDED', {
        detail,
        retryAfterMs: ((1 - left.commands) / perSecond) * 1_000,
      })
    }
    left.commands--
  }
}
