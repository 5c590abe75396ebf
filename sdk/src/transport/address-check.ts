/**
 * Keeps the access token from an address that the user has not configured, until a node of the client's fleet has
 * answered there. An advertised address can mean something else in the client's network, or can have changed hands.
 *
 * The probe requests the topology with the fleet's ID and without the access token. Nodes check the ID before they
 * authenticate, so only a node of that fleet goes on to ask for the access token. This prevents accidents. Only TLS
 * protects against a server that imitates a node.
 */
import { errorOf, type RingholdError, readTopology } from '../protocol/index.ts'
import { Alarm, type Deadlines } from '../time/deadlines.ts'
import type { Runtime } from '../time/timers.ts'
import { connectionFailure } from './attempt.ts'
import type { Connection } from './connection.ts'
import type { Authenticator, NodeReply, TokenHeaders } from './credentials.ts'
import { ConnectTimeout } from './upgrade.ts'

/** How long after a node's answer further HTTP requests need no probe, in milliseconds. */
const trustMs = 1_000

export interface AddressCheckOptions {
  readonly runtime: Runtime
  readonly deadlines: Deadlines
  readonly timeoutMs: number
  readonly credentials: Authenticator
  /** Returns the connection to the address. */
  readonly connection: () => Connection
}

/** Supplies the access token for one address. Every new stream needs a probe, and so does a request after a pause. */
export class AddressCheck implements Authenticator {
  readonly #options: AddressCheckOptions
  #trustedUntilMs = Number.NEGATIVE_INFINITY
  #probing: Promise<void> | undefined

  constructor(options: AddressCheckOptions) {
    this.#options = options
  }

  get fleetHeaders(): TokenHeaders {
    return this.#options.credentials.fleetHeaders
  }

  async fresh(): Promise<TokenHeaders> {
    await this.#probeOnce(this.fleetHeaders)
    return this.#options.credentials.fresh()
  }

  renewed(rejected: TokenHeaders): Promise<TokenHeaders | undefined> {
    return this.#options.credentials.renewed(rejected)
  }

  use(send: (headers: TokenHeaders) => void, fail: (error: RingholdError) => void, fleet = this.fleetHeaders): void {
    const { credentials, runtime, connection } = this.#options
    const useToken = () => credentials.use(send, fail)
    const refuse = (cause: Error) => fail(connectionFailure(connection().url, { isSent: false, cause }).error)
    if (runtime.now() < this.#trustedUntilMs) useToken()
    else this.#probeOnce(fleet).then(useToken, refuse)
  }

  noteResult(isAnswered: boolean): void {
    const nowMs = this.#options.runtime.now()
    // An answer only prolongs the trust, because it may have come over a connection that is older than a failure.
    this.#trustedUntilMs = isAnswered && nowMs < this.#trustedUntilMs ? nowMs + trustMs : Number.NEGATIVE_INFINITY
  }

  #probeOnce(fleetHeaders: TokenHeaders): Promise<void> {
    this.#probing ??= this.#probe(fleetHeaders).finally(() => {
      this.#probing = undefined
    })
    return this.#probing
  }

  /** Rejects with the reason, like a socket that cannot connect, unless a node of the fleet answers. */
  async #probe(fleetHeaders: TokenHeaders): Promise<void> {
    const { runtime, deadlines, timeoutMs, connection } = this.#options
    const abort = new AbortController()
    const alarm = new Alarm(() => abort.abort())
    this.noteResult(false)
    deadlines.add(alarm, timeoutMs, runtime.now())
    const request = { method: 'GET', path: '/v1/topology', headers: {}, fleetHeaders, isAnonymous: true } as const
    const answer = await connection().exchange(request, abort.signal)
    deadlines.remove(alarm)
    if (answer.type === 'aborted') throw new ConnectTimeout(timeoutMs)
    if (answer.type !== 'answered') throw answer.error.cause ?? answer.error
    checkReply(answer.reply)
    this.#trustedUntilMs = runtime.now() + trustMs
  }
}

/** Throws unless a reply comes from a node that has accepted the fleet's ID. */
function checkReply(reply: NodeReply): void {
  if (reply.status === 200) readTopology(reply.body)
  else {
    const error = errorOf(reply)
    if (error.code !== 'RINGHOLD_UNAUTHORIZED' && error.code !== 'RINGHOLD_WRONG_HOST') throw error
  }
}
