/** An address that a client sends calls to, with its connection and what the client has learned about it. */
import type { RingholdError } from '../protocol/index.ts'
import type { Connection } from '../transport/connection.ts'
import { Breaker } from './breaker.ts'

/**
 * How often the expected node must answer at an address that has led to another member before the address is trusted
 * again. A load balancer picks the expected node now and then by chance.
 */
const confirmationsNeeded = 3

export class Endpoint {
  readonly url: string
  /** Whether this is a configured address through which the client sends all calls, instead of a member's own. */
  readonly isGateway: boolean
  /** Name of the ring member that currently has this address, or undefined if none has. */
  name: string | undefined = undefined
  connection: Connection
  readonly breaker = new Breaker()
  requests = 0
  failures = 0
  /** When the node last answered a call, as the `tickedMs` of the client's deadlines. */
  answeredMs = Number.NEGATIVE_INFINITY
  /** Why the latest attempt failed. Undefined if it timed out, or if the node has recovered since. */
  lastError: RingholdError | undefined = undefined
  /** Whether the address may lead to any member, so that commands must let that member forward them. */
  forwards: boolean
  /** Whether the member that has this address has ever answered at it. */
  hasAnswered = false
  /** Whether a topology has shown that the address leads to another fleet. */
  isForeign = false
  #isShared = false
  #confirmationsDue = 0

  constructor(url: string, isGateway: boolean, open: (endpoint: Endpoint) => Connection) {
    this.url = url
    this.isGateway = isGateway
    this.forwards = isGateway
    this.connection = open(this)
  }

  /** Records which ring members have this address in a new topology. */
  assign(names: readonly string[]): void {
    const name = names.at(-1)
    if (name !== this.name) {
      this.hasAnswered = false
      this.#confirmationsDue = 0
    }
    this.name = name
    this.#isShared = names.length > 1
    this.#update()
  }

  /** Records that the node has answered a command. */
  served(): void {
    this.breaker.succeeded()
    this.lastError = undefined
  }

  /** Records an answer that the node also gives while it is not ready, such as its topology. */
  responded(): void {
    this.breaker.succeeded()
    if (this.lastError?.code !== 'RINGHOLD_NOT_READY') this.lastError = undefined
  }

  /** Records that a node of the client's fleet has answered at this address. */
  answeredAs(name: string): void {
    this.isForeign = false
    if (this.name === undefined) return
    if (name === this.name) {
      this.hasAnswered = true
      this.#confirmationsDue = Math.max(0, this.#confirmationsDue - 1)
    } else this.#confirmationsDue = confirmationsNeeded
    this.#update()
  }

  #update(): void {
    this.forwards = this.isGateway || this.#isShared || this.#confirmationsDue > 0
  }
}
