/** A connection's access token and permissions. It uses the same authorizer as HTTP, with the password as the token. */

import type { Socket } from 'node:net'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Authorizer } from '../auth/authorizer.ts'
import { mayUseChannel, subscribeGrantsOf } from '../auth/channels.ts'
import { type AccessRequest, allowed, type Principal, unrestricted } from '../auth/principal.ts'
import { accessTokenNameOf, auditNameOf, visibleEntries } from '../auth/visibility.ts'
import type { SlowEntry } from '../observability/slow-log.ts'
import { CommandError } from '../operations/wire/errors.ts'
import type { Grants } from '../pubsub/grants.ts'
import { Pacer } from './pacer.ts'

export interface AccessEvents {
  /** Called when the connection's principal is removed or its permissions change. */
  readonly onRevoked: () => void
  /** Called when a command that had to wait for the rate limit may run. */
  readonly onAdmitted: () => void
  /** Called with the name of the connection's access token whenever that changes. */
  readonly onAccessToken: (name: string | undefined) => void
}

/** The permissions and the rate limit for the messages of a script, as they were when the client called it. */
export interface Publisher {
  /** Throws RINGHOLD_FORBIDDEN unless the caller may publish to a channel. */
  check(channel: string): void
  /** Counts messages against the rate limit. `done` gets false if the connection closes before they may be sent. */
  pace(count: number, done: (isAdmitted: boolean) => void): void
}

export class Access {
  readonly #pacer: Pacer
  readonly #authorizer: Authorizer
  readonly #socket: Socket
  readonly #onAccessToken: AccessEvents['onAccessToken']
  readonly #onRevoked: () => void
  /** The principal of the client's access token or of anonymous clients, or undefined if there is neither. */
  #principal: Principal | undefined
  #publisher: Publisher | undefined
  #stopWatching = (): void => {}
  /** Cancels each wait of a script's messages for the rate limit. */
  readonly #messageWaits = new Set<() => void>()
  #isClosed = false

  constructor(authorizer: Authorizer, socket: Socket, { onRevoked, onAdmitted, onAccessToken }: AccessEvents) {
    this.#pacer = new Pacer(authorizer.rateLimits, onAdmitted)
    this.#authorizer = authorizer
    this.#socket = socket
    this.#onRevoked = onRevoked
    this.#onAccessToken = onAccessToken
    this.reset()
  }

  get isAuthenticated(): boolean {
    return this.#principal !== undefined
  }

  get isUnrestricted(): boolean {
    return this.#principal === unrestricted
  }

  /** Whether a command is waiting for the rate limit. */
  get isThrottled(): boolean {
    return this.#pacer.isWaiting
  }

  get publisher(): Publisher {
    this.#publisher ??= this.#publisherOf(this.#principal as Principal)
    return this.#publisher
  }

  get subscribeGrants(): Grants {
    return subscribeGrantsOf(this.#principal as Principal)
  }

  authenticate(token: string): boolean {
    const isAccepted = this.#use(`Bearer ${token}`)
    if (!isAccepted) this.auditRefusal('RINGHOLD_UNAUTHORIZED')
    return isAccepted
  }

  /** Forgets the access token. */
  reset(): void {
    this.#stopWatching()
    this.#principal = undefined
    this.#onAccessToken(undefined)
    this.#use(undefined)
  }

  /** Throws Redis' error unless the client has authenticated, or the node accepts anonymous clients. */
  checkAuthenticated(): void {
    if (this.#principal !== undefined || this.#use(undefined)) return
    this.auditRefusal('RINGHOLD_UNAUTHORIZED')
    throw new CommandError('NOAUTH Authentication required.')
  }

  /** Returns whether the client has the permission for an operation. */
  allows(access: AccessRequest): boolean {
    return allowed(this.#principal as Principal, access)
  }

  /** Throws RINGHOLD_FORBIDDEN unless the client has the permission for an operation. */
  check(access: AccessRequest): void {
    this.#authorizer.checkPermission(this.#principal as Principal, access)
  }

  /** Returns whether the client may use a channel, or any channel if none is given. */
  mayUseChannel(use: 'publish' | 'subscribe', channel: string | undefined): boolean {
    return mayUseChannel(this.#principal as Principal, use, channel)
  }

  /** Throws RINGHOLD_FORBIDDEN unless the client has the permission for a channel. A pattern is given as undefined. */
  checkChannel(use: 'publish' | 'subscribe', channel: string | undefined): void {
    this.#authorizer.checkChannel(this.#principal as Principal, use, channel)
  }

  checkAdmin(action: string): void {
    this.#authorizer.checkAdmin(this.#principal as Principal, action)
  }

  visible(entries: readonly SlowEntry[]): SlowEntry[] {
    return visibleEntries(entries, this.#principal as Principal)
  }

  /** Counts a command's `count` keys against the rate limit, and returns whether the command may run now. */
  admits(count: number): boolean {
    return this.#pacer.admits(this.#principal as Principal, count)
  }

  auditClear(cache: string): void {
    this.#authorizer.audit.done('clear', cache, auditNameOf(this.#principal, this.#socket.remoteAddress))
  }

  auditRefusal(code: string): void {
    this.#authorizer.audit.refused(code, { address: this.#socket.remoteAddress })
  }

  /** Cancels any wait for the rate limit, and stops watching for the access token to be revoked. */
  close(): void {
    this.#isClosed = true
    this.#pacer.close()
    this.#stopWatching()
    for (const cancel of this.#messageWaits) cancel()
  }

  #publisherOf(principal: Principal): Publisher {
    const pace: Publisher['pace'] = (count, done) => {
      const end = (isAdmitted: boolean): void => {
        this.#messageWaits.delete(cancel)
        pacer.close()
        done(isAdmitted)
      }
      const cancel = (): void => end(false)
      const pacer = new Pacer(this.#authorizer.rateLimits, () => end(true))
      if (pacer.admits(principal, count)) done(true)
      else if (this.#isClosed) cancel()
      else this.#messageWaits.add(cancel)
    }
    return { check: (channel) => this.#authorizer.checkChannel(principal, 'publish', channel), pace }
  }

  #use(authorization: string | undefined): boolean {
    const credentials = { headers: { authorization }, socket: this.#socket }
    try {
      this.#principal = this.#authorizer.principalOf(credentials)
    } catch (error) {
      if (error instanceof RingholdError) return false
      throw error
    }
    this.#publisher = undefined
    this.#stopWatching()
    this.#stopWatching = this.#authorizer.whenRevoked(credentials, this.#onRevoked)
    this.#onAccessToken(accessTokenNameOf(this.#principal))
    return true
  }
}
