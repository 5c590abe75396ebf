/**
 * Tracks the other Socket.IO servers of a namespace. Heartbeats alone are late by up to ten seconds after a start or a
 * death, so each request first takes a census: it compares the channel's receivers with the known servers. That count
 * also includes observers and patterns, so a difference is only the reason to look closer.
 */
import { RingholdError } from '../protocol/index.ts'
import { systemRuntime, Waiters } from '../time/timers.ts'
import { pause } from './channels.ts'
import { Assembly } from './socket-io-messages.ts'

const { now } = systemRuntime

/** How long a request waits for unknown subscribers to introduce themselves, before they count as observers. */
export const discoveryMsMax = 2_000
/** How long a server may be without a subscription while it replaces a closed connection. */
const reconnectMs = 200
/** How long a server may need to leave a node that has failed. */
export const failoverMs = 5_000

/** No server has this ID, so only patterns receive its channel. */
const noUid = 'none'

/** The parts of the adapter that a census uses. */
export interface CensusHost {
  /** The ID of this server. */
  readonly uid: string
  /** Publishes a heartbeat to all servers, which answer an initial one. Resolves to the number of receivers. */
  announce(isInitial: boolean): Promise<number>
  /** Publishes a heartbeat on the channel of one server, and resolves to the number of receivers. */
  probe(uid: string): Promise<number>
  /** Resolves to whether the numbers of receivers cover all nodes. */
  isFleetAnswering(): Promise<boolean>
  /** Stops waiting for a server that has gone. */
  remove(uid: string): void
}

interface Server {
  heardMs: number
  readonly assembly: Assembly
}

export class Servers {
  readonly #host: CensusHost
  readonly #heartbeatTimeoutMs: number
  readonly #known = new Map<string, Server>()
  readonly #arrivals = new Waiters(systemRuntime)
  /** By how many the receivers exceeded the servers in the latest census, or undefined if servers may be unknown. */
  #observers: number | undefined
  #census: Promise<void> | undefined
  #gapMs = Number.NEGATIVE_INFINITY

  constructor(host: CensusHost, heartbeatTimeoutMs: number) {
    this.#host = host
    this.#heartbeatTimeoutMs = heartbeatTimeoutMs
  }

  /** Whether a census has found the servers, and nothing has cast doubt on it since. */
  get areKnown(): boolean {
    return this.#observers !== undefined
  }

  /** Records a message from a server, and returns the assembly for that server's parts. */
  heard(uid: string): Assembly {
    const server = this.#known.get(uid) ?? { heardMs: 0, assembly: new Assembly() }
    if (server.heardMs === 0) {
      this.#known.set(uid, server)
      this.#arrivals.notify()
    }
    server.heardMs = now()
    return server.assembly
  }

  closed(uid: string): void {
    this.#known.delete(uid)
  }

  /** Records a gap of this server's subscription, during which other servers may have lost theirs too. */
  noteGap(): void {
    this.#gapMs = now()
    this.#observers = undefined
  }

  /** Forgets the servers whose heartbeats have stopped. The next census finds those that were only delayed. */
  expire(): void {
    for (const [uid, { heardMs }] of this.#known) {
      if (now() - heardMs <= this.#heartbeatTimeoutMs) continue
      this.#host.remove(uid)
      this.#observers = undefined
    }
  }

  /** Resolves when the known servers are up to date. Rejects if the fleet cannot tell. */
  takeCensus(): Promise<void> {
    this.expire()
    // A single server does not depend on the fleet, because any other one introduces itself.
    if (this.areKnown && this.#known.size === 0) return Promise.resolve()
    this.#census ??= this.#count().finally(() => {
      this.#census = undefined
    })
    return this.#census
  }

  async #count(): Promise<void> {
    if (!this.areKnown) await this.#checkSubscribed()
    const receivers = await this.#host.announce(!this.areKnown)
    const surplus = (): number => receivers - 1 - this.#known.size
    if (surplus() === this.#observers) return
    const patterns = await this.#host.probe(noUid)
    const isCertain = await this.#removeDead(patterns)
    const isComplete = (): boolean => surplus() <= Math.max(patterns, this.#observers ?? 0)
    if (!isComplete() && this.areKnown) await this.#host.announce(true)
    // Once the servers are known, an extra receiver is usually an observer, and a long wait would fail acknowledgements.
    for (const endMs = now() + (this.areKnown ? reconnectMs : discoveryMsMax); !isComplete() && now() < endMs;)
      await this.#arrivals.wait(endMs - now())
    this.#observers = isCertain ? surplus() : Math.max(surplus(), patterns)
  }

  /** Throws if this server has no subscription, because it would then take another server for itself. */
  async #checkSubscribed(): Promise<void> {
    const [own, patterns] = await Promise.all([this.#host.probe(this.#host.uid), this.#host.probe(noUid)])
    if (own > patterns) return
    throw new RingholdError('RINGHOLD_NOT_READY', {
      detail: 'the Socket.IO adapter has no subscription, so it cannot find the other servers',
      advice: "Retry, and check that the access token may subscribe to the adapter's channels.",
    })
  }

  /**
   * Removes the servers that no longer have a subscription. Returns false if there are some that it keeps, because the
   * cause may be a failed node. A request must then fail, and not return without their answers.
   */
  async #removeDead(patterns: number): Promise<boolean> {
    const absentOf = async (uids: readonly string[]): Promise<string[]> => {
      const counts = await Promise.all(uids.map((uid) => this.#host.probe(uid)))
      return uids.filter((_, at) => (counts[at] as number) <= patterns)
    }
    const isCalm = (): boolean => now() - this.#gapMs > failoverMs
    const suspects = await absentOf([...this.#known.keys()])
    if (suspects.length === 0) return true
    if (!isCalm()) return false
    await pause(reconnectMs)
    const dead = await absentOf(suspects)
    if (dead.length > 0 && !((await this.#host.isFleetAnswering()) && isCalm())) return false
    for (const uid of dead) this.#host.remove(uid)
    return true
  }
}
