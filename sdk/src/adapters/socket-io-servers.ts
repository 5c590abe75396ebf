/**
 * Tracks the other Socket.IO servers of a namespace. Heartbeats alone are late by up to ten seconds after a start or a
 * death, so each request first takes a census: it compares the channel's receivers with the known servers. That count
 * also includes observers and patterns, so a difference is only the reason to look closer.
 */
import { now, Waiters } from '../time/timers.ts'
import { pause } from './channels.ts'
import { Assembly } from './socket-io-messages.ts'

/** How long a request waits for unknown subscribers to introduce themselves, before they count as observers. */
export const discoveryMsMax = 2_000
/** How long a server may be without a subscription while it replaces a closed connection. */
const reconnectMs = 200
/** How long the other servers may need to leave a node that has failed. */
const failoverMs = 5_000

/** The parts of the adapter that a census uses. */
export interface CensusHost {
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
  readonly #arrivals = new Waiters()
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

  /** Resolves when the known servers are up to date, or the fleet has failed to answer. It never rejects. */
  takeCensus(): Promise<void> {
    this.expire()
    // A single server does not depend on the fleet, because any other one introduces itself.
    if (this.areKnown && this.#known.size === 0) return Promise.resolve()
    this.#census ??= this.#count()
      .catch(() => {
        this.#observers ??= 0
      })
      .finally(() => {
        this.#census = undefined
      })
    return this.#census
  }

  async #count(): Promise<void> {
    const receivers = await this.#host.announce(!this.areKnown)
    const surplus = (): number => receivers - 1 - this.#known.size
    if (surplus() === this.#observers) return
    // No server has this ID, so only patterns receive its channel.
    const patterns = await this.#host.probe('none')
    const isCertain = await this.#removeDead(patterns)
    const isComplete = (): boolean => surplus() <= Math.max(patterns, this.#observers ?? 0)
    if (!isComplete() && this.areKnown) await this.#host.announce(true)
    // Once the servers are known, an extra receiver is usually an observer, and a long wait would fail acknowledgements.
    for (const endMs = now() + (this.areKnown ? reconnectMs : discoveryMsMax); !isComplete() && now() < endMs; )
      await this.#arrivals.wait(endMs - now())
    this.#observers = isCertain ? surplus() : Math.max(surplus(), patterns)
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
