/** A connection's access token and permissions. It uses the same authorizer as HTTP, with the password as the token. */
import type { Socket } from 'node:net'
import { RingholdError } from '@ringhold/sdk/protocol'
import type { Authorizer } from '../auth/authorizer.ts'
import { type AccessRequest, type Principal, unrestricted } from '../auth/principal.ts'
import { CommandError } from './wire/errors.ts'

export class Access {
  readonly #authorizer: Authorizer
  readonly #socket: Socket
  readonly #onRevoked: () => void
  /** The principal of the client's access token or of anonymous clients, or undefined if there is neither. */
  #principal: Principal | undefined
  #stopWatching = (): void => {}

  /** `onRevoked` is called when the connection's principal is removed or its permissions change. */
  constructor(authorizer: Authorizer, socket: Socket, onRevoked: () => void) {
    this.#authorizer = authorizer
    this.#socket = socket
    this.#onRevoked = onRevoked
    this.reset()
  }

  get isAuthenticated(): boolean {
    return this.#principal !== undefined
  }

  get isUnrestricted(): boolean {
    return this.#principal === unrestricted
  }

  authenticate(token: string): boolean {
    const isAccepted = this.#use(`Bearer ${token}`)
    if (!isAccepted) this.auditRefusal('RINGHOLD_UNAUTHORIZED')
    return isAccepted
  }

  /** Forgets the access token. */
  reset(): void {
    this.close()
    this.#principal = undefined
    this.#use(undefined)
  }

  /** Throws Redis' error unless the client has authenticated, or the node accepts anonymous clients. */
  checkAuthenticated(): void {
    if (this.#principal !== undefined || this.#use(undefined)) return
    this.auditRefusal('RINGHOLD_UNAUTHORIZED')
    throw new CommandError('NOAUTH Authentication required.')
  }

  /** Authorizes one operation and counts it against the rate limit. Throws like `Authorizer.check`. */
  check(access: AccessRequest): void {
    this.#authorizer.check(this.#principal as Principal, access)
  }

  auditClear(cache: string): void {
    const principal = this.#principal
    const isNamed = principal !== undefined && principal !== unrestricted
    this.#authorizer.audit.done('clear', cache, isNamed ? principal.name : String(this.#socket.remoteAddress))
  }

  auditRefusal(code: string): void {
    this.#authorizer.audit.refused(code, { address: this.#socket.remoteAddress })
  }

  /** Stops watching for the revocation of the access token. */
  close(): void {
    this.#stopWatching()
  }

  #use(authorization: string | undefined): boolean {
    const credentials = { headers: { authorization }, socket: this.#socket }
    try {
      this.#principal = this.#authorizer.principalOf(credentials)
    } catch (error) {
      if (error instanceof RingholdError) return false
      throw error
    }
    this.close()
    this.#stopWatching = this.#authorizer.whenRevoked(credentials, this.#onRevoked)
    return true
  }
}
