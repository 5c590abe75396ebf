/** By which a client proves to nodes who it is: the token in the header fields of its requests, and of those that open streams. */
import { RingholdError } from '../protocol/index.ts'
import { now } from '../time/timers.ts'

/** Token is the token itself, or a function that gives the present one. */
export type Token = string | (() => string | Promise<string>)

export type TokenHeaders = Readonly<Record<string, string>>

/** How long a token that a function gave is used for requests. Connections ask anew. */
const tokenMs = 10_000
const none: TokenHeaders = {}

/** As RFC 6750 has them. */
export const tokenPattern = /^[A-Za-z0-9\-._~+/]+=*$/

export class Credentials {
  readonly #token: Token | undefined
  #headers: TokenHeaders
  #askedMs = Number.NEGATIVE_INFINITY

  /** Default: there is none. */
  constructor(token?: Token | undefined) {
    this.#token = token
    this.#headers = typeof token === 'string' ? headersOf(token) : none
  }

  /** fresh returns the fields for a new connection. Rejects with RINGHOLD_UNAUTHORIZED where the function gives no token. */
  async fresh(): Promise<TokenHeaders> {
    if (typeof this.#token !== 'function') return this.#headers
    try {
      const token = await this.#token()
      if (typeof token !== 'string' || !tokenPattern.test(token))
        throw new Error('it did not return a valid access token')
      this.#headers = headersOf(token)
      this.#askedMs = now()
      return this.#headers
    } catch (cause) {
      const detail = `the \`token\` function failed: ${cause instanceof Error ? cause.message : String(cause)}`
      throw new RingholdError('RINGHOLD_UNAUTHORIZED', { detail, cause })
    }
  }

  /** use calls `send` with the fields for a request: at once if they are there, and otherwise `fail` where there are none. */
  use(send: (headers: TokenHeaders) => void, fail: (error: RingholdError) => void): void {
    if (typeof this.#token !== 'function' || now() - this.#askedMs < tokenMs) send(this.#headers)
    else this.fresh().then(send, fail)
  }
}

function headersOf(token: string): TokenHeaders {
  return { authorization: `Bearer ${token}` }
}
