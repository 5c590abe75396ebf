/**
 * The ticket workload exercises leases, `take` and key scans. Each ticket is a new key that is loaded under a lease and
 * touched. Then it is either kept or taken by two clients concurrently.
 *
 *       lease ─┬─► fill ─► get-and-touch ─┬─► take, take      exactly one client gets the value
 *              │                          └─► kept            every scan returns the key exactly once
 *              └─► delete ─► fill                             the fill is rejected
 *
 * The workload runs during all faults, but its results are checked only until a fault occurs that can lose a write.
 */
import { type ByteCommand, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { ScanPosition } from '#node/replication/wire/messages.js'
import type { ScanPage } from '#node/scans/scan.js'
import { closeSilentMs, type Ending, type SimClient } from '../sim-client.ts'
import type { SimNode } from '../sim-node.ts'
import { oneOf, type Random, streamOf } from '../streams.ts'
import type { World } from '../world.ts'

const cache = 'tickets'
const gapMs = 150
const keysOfPage = 5
/** A TTL longer than any simulation run, so that this workload's keys never expire. */
const ttlMs = 3_600_000

/** The state of one complete, paginated scan of the keys. */
interface Listing {
  readonly wanted: readonly string[]
  readonly found: string[]
  from: ScanPosition
}

export class Tickets {
  readonly #world: World
  readonly #random: Random
  readonly #kept: string[] = []
  #listing: Listing | undefined
  #count = 0
  #isOn = false
  #mayBeLost: boolean

  constructor(world: World) {
    this.#world = world
    this.#random = streamOf(world.plan.seed, 'tickets')
    this.#mayBeLost = world.plan.faults.some(({ type }) => type === 'squeeze')
  }

  start(): void {
    this.#isOn = this.#world.plan.hasTickets === true
    const next = () => {
      if (!this.#isOn) return
      this.#mayBeLost ||= !this.#world.oracle.isStrict
      this.#load(++this.#count)
      this.#list()
      this.#world.schedule.after(2 * this.#random() * gapMs, next)
    }
    next()
  }

  stop(): void {
    this.#isOn = false
  }

  /** Called when a node announces that it has left, and again when its process ends. */
  ended({ membership, ring }: SimNode): void {
    this.#mayBeLost ||= membership.self.status !== 'left' || ring.members.length === 0
  }

  #load(lease: number): void {
    const name = `ticket-${lease}`
    const place = { cache, key: Buffer.from(name) }
    const condition = { type: 'lease', versions: [lease] } as const
    const fill = { type: 'set', ...place, value: place.key, contentType: 'text/plain', condition } as const
    const fillTooLate = () =>
      this.#call(fill, ({ type }) =>
        this.#judge('late fill', type === 'condition-failed', `the write of ${name} was not rejected (${type})`),
      )
    const begunAt = this.#world.now
    this.#call({ type: 'lease', ...place, lease, ttlMs: 5_000, waitMs: 0 }, () => {
      // An earlier attempt may still arrive, and register the load again ("A late request for a lease" in faults.md).
      if (this.#world.networkFault !== undefined && this.#world.now - begunAt >= closeSilentMs) return
      if (this.#random() < 0.3) this.#call({ type: 'delete', ...place }, fillTooLate)
      else this.#call(fill, ({ type }) => type !== 'condition-failed' && this.#use(name))
    })
  }

  #use(name: string): void {
    const key = Buffer.from(name)
    const isOwnValue = (ending: Ending) => ending.type === 'hit' && key.equals(ending.value)
    this.#call({ type: 'get-and-touch', cache, key, ttlMs }, (touched) => {
      this.#judge('get-and-touch', isOwnValue(touched), `${name} was not found`)
      if (this.#random() < 0.3) return void this.#kept.push(name)
      const takes: Ending[] = []
      const taken = (ending: Ending) => {
        if (takes.push(ending) < 2) return
        const { length } = takes.filter(isOwnValue)
        this.#judge('take', length === 1, `${length} clients received ${name}`)
      }
      for (let client = 0; client < 2; client++) this.#call({ type: 'take', cache, key }, taken)
    })
  }

  /**
   * Requests the next page of the scan from a random node. If two replies arrive for the same cursor, only the first is
   * used.
   */
  #list(): void {
    const { running, network, clients } = this.#world
    if (running.length === 0) return
    this.#listing ??= { wanted: [...this.#kept], found: [], from: { token: 0, after: undefined } }
    const listing = this.#listing
    const { from, wanted, found } = listing
    const node = oneOf(this.#random, running)
    network.exchange<ScanPage | RingholdError>({
      from: clients[0] as SimClient,
      to: node,
      serve: (reply) => node.scan({ cache, prefix: new Uint8Array(0), from, keysMax: keysOfPage }, reply),
      settled: (sent) => {
        if (sent.type !== 'reply' || sent.reply instanceof RingholdError) return
        if (this.#listing !== listing || listing.from !== from) return
        found.push(...sent.reply.keys.map((key) => Buffer.from(key).toString()))
        listing.from = sent.reply.next ?? from
        if (sent.reply.next !== undefined) return
        this.#listing = undefined
        const wrong = wanted.filter((name) => found.filter((each) => each === name).length !== 1)
        this.#judge('key scan', wrong.length === 0, `these keys were not listed exactly once: ${wrong}`)
      },
    })
  }

  #judge(what: string, isRight: boolean, wrong: string): void {
    const { oracle } = this.#world
    if (this.#mayBeLost || !oracle.isStrict) return
    this.#world.count(what)
    if (!isRight) oracle.breach(`${what}: ${wrong}`)
  }

  /**
   * Sends one command in the sequence for a key (lease, fill, touch, take). If the command fails, the remaining steps
   * for that key are skipped.
   */
  #call(command: ByteCommand, next: (ending: Ending) => void): void {
    if (!this.#isOn) return
    oneOf(this.#random, this.#world.clients).call(Buffer.from(command.key).toString(), command, (ending) => {
      if (ending.type !== 'failed') next(ending)
    })
  }
}
