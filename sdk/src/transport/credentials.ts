/** Client authentication: supplies the Authorization header for HTTP requests, including those that open streams. */
import { type ErrorFacts, errorOf, type HttpReply, headerNames, RingholdError } from '../protocol/index.ts'
import { type Runtime, systemRuntime } from '../time/timers.ts'

/** An access token, or a function that returns the current one. */
export type Token = string | (() => string | Promise<string>)

export type TokenHeaders = Readonly<Record<string, string>>

/**
 * How long the result of the `token` function is reused for HTTP requests. A new stream always calls the function
 * again.
 */
const tokenMs = 10_000
/** The most times that one request is sent again with a new access token after a node has rejected the previous one. */
export const renewalsMax = 2
const none: TokenHeaders = {}

/** The syntax of a bearer token according to RFC 6750. */
const tokenPattern = /^[A-Za-z0-9\-._~+/]+=*$/

/** Returns an access token without surrounding whitespace, such as a file's last newline, or undefined if it is invalid. */
export function bearerTokenOf(token: unknown): string | undefined {
  const trimmed = typeof token === 'string' ? token.trim() : ''
  return tokenPattern.test(trimmed) ? trimmed : undefined
}

/** Returns the header that restricts a request to the fleet with this ID, or no header if there is no ID. */
export function fleetHeadersOf(fleetId: string | undefined): TokenHeaders {
  return fleetId === undefined ? none : { [headerNames.fleetId]: fleetId }
}

/** The source of the headers for one address: the client's `Credentials`, or an `AddressCheck` in front of them. */
export interface Authenticator extends Pick<Credentials, 'fresh' | 'renewed'> {
  readonly fleetHeaders: TokenHeaders
  /** `fleet` replaces `fleetHeaders`. A retryable error means that the address has not led to that fleet. */
  use(send: (headers: TokenHeaders) => void, fail: (error: RingholdError) => void, fleet?: TokenHeaders): void
  /** Reports whether a request has succeeded. A stream that ends counts as one that has not. */
  noteResult?(isAnswered: boolean): void
}

export class Credentials {
  /** The header that names the client's fleet. It is sent with every request, beside the access token. */
  fleetHeaders: TokenHeaders = none
  readonly #token: Token | undefined
  readonly #runtime: Runtime
  #headers: TokenHeaders
  #fetchedMs = Number.NEGATIVE_INFINITY
  #renewal: Promise<TokenHeaders> | undefined

  /** Without an access token, no Authorization header is sent. */
  constructor(token?: Token | undefined, runtime = systemRuntime) {
    this.#runtime = runtime
    this.#token = token
    this.#headers = typeof token === 'string' ? headersOf(token) : none
  }

  /**
   * Returns the headers for a new connection, calling the `token` function if there is one. Rejects with
   * `RINGHOLD_UNAUTHORIZED` if that function fails or returns an invalid access token.
   */
  async fresh(): Promise<TokenHeaders> {
    if (typeof this.#token !== 'function') return this.#headers
    try {
      const token = bearerTokenOf(await this.#token())
      if (token === undefined) throw new Error('it did not return a valid access token')
      this.#headers = headersOf(token)
      this.#fetchedMs = this.#runtime.now()
      return this.#headers
    } catch (cause) {
      const detail = `the \`token\` function failed: ${cause instanceof Error ? cause.message : String(cause)}`
      throw new RingholdError('RINGHOLD_UNAUTHORIZED', {
        detail,
        advice: 'Make it return the access token as a string.',
        cause,
      })
    }
  }

  /**
   * Returns the headers with which to repeat a request that a node has rejected with status 401, or undefined if there
   * is no other access token to try. Concurrent requests share one call of the `token` function. Rejects like `fresh`.
   */
  async renewed(rejected: TokenHeaders): Promise<TokenHeaders | undefined> {
    if (this.#headers.authorization !== rejected.authorization) return this.#headers
    this.#renewal ??= this.fresh().finally(() => {
      this.#renewal = undefined
    })
    const headers = await this.#renewal
    return headers.authorization === rejected.authorization ? undefined : headers
  }

  /**
   * Calls `send` with the headers for a request, synchronously if they are cached. Calls `fail` instead if no access
   * token can be obtained.
   */
  use(send: (headers: TokenHeaders) => void, fail: (error: RingholdError) => void): void {
    if (typeof this.#token !== 'function' || this.#runtime.now() - this.#fetchedMs < tokenMs) send(this.#headers)
    else this.fresh().then(send, fail)
  }
}

/** A node's reply. If it has the status 401, `isAnonymous` says whether the request lacked an access token. */
export interface NodeReply extends HttpReply {
  readonly isAnonymous?: boolean
}

/** Returns the error of a node's reply. A node explains a failed authentication in HTTP's terms, so this rewords it. */
export function replyErrorOf(reply: NodeReply): RingholdError {
  const error = errorOf(reply)
  return error.code === 'RINGHOLD_UNAUTHORIZED' ? unauthorized(reply.isAnonymous === true, error.facts) : error
}

/** Returns the error for a client that a node has not authenticated. */
export function unauthorized(isAnonymous: boolean, facts?: ErrorFacts): RingholdError {
  const detail = isAnonymous
    ? 'the client has no access token, but the node requires one'
    : "the node does not accept the client's access token"
  const cure = 'Set the `token` option to an access token that `ringhold token` has created for this fleet.'
  const advice = isAnonymous ? cure : `${cure} If the fleet is open to every client, send none.`
  return new RingholdError('RINGHOLD_UNAUTHORIZED', { ...facts, detail, advice })
}

function headersOf(token: string): TokenHeaders {
  return { authorization: `Bearer ${token}` }
}
