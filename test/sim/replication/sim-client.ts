/**
 * A simulated client. It drives the SDK's real router and circuit breakers in virtual time, where the SDK itself drives
 * them with promises.
 */
import type { ByteCommand, Command, Outcome } from '@ringhold/sdk/internal/protocol'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Ring } from '@ringhold/sdk/ring'
import { Breaker } from '#sdk/fleet/breaker.js'
import {
  backoffOf,
  candidatesMax,
  decide,
  executedOf,
  type Failure,
  noAttempts,
  type RoutedCall,
  type Routes,
  type Step,
  stepOf,
} from '#sdk/fleet/router.js'
import { cacheName, contentType, fleetName } from './keys.ts'
import type { End } from './network.ts'
import type { ClientRequest } from './oracle.ts'
import { RedisCall } from './redis-calls.ts'
import type { Answer, SimNode } from './sim-node.ts'
import { oneOf, type Random, streamOf } from './streams.ts'
import type { World } from './world.ts'

/**
 * The result of a client call. For a failed call, `executed: 'unknown'` means that the command may have been executed.
 */
export type Ending = Outcome | { readonly type: 'failed'; readonly executed: 'no' | 'unknown' }

export const callTimeoutMs = 2_500
/** When the SDK reports a silent node to a replica, and when it gives up on its connection to that node. */
const reportSilentMs = 120
export const closeSilentMs = 1_100
const attemptsOfRefresh = 3
const checkIntervalMs = 5_000
const refreshIntervalMs = 100
const refreshTimeoutMs = 1_000

interface Call extends Omit<RoutedCall, 'attempts'> {
  attempts: RoutedCall['attempts']
  readonly command: ByteCommand
  readonly isRepeatable: boolean
  /** The call's sequence number within its client, which is part of a write's idempotency key. */
  readonly sequence: number
  readonly until: number
  readonly end: (ending: Ending, isHedged?: boolean) => void
  mayHaveRun: boolean
  /** When the first attempt that may have been executed was sent. */
  firstSentAt: number
  isOver: boolean
}

export class SimClient implements End {
  readonly name: string
  /** While true, the client ignores topology updates. */
  ignoresTopology = false
  readonly #world: World
  readonly #random: Random
  readonly #breakers = new Map<string, Breaker>()
  #routes: Routes | undefined
  #connected: SimNode | undefined
  #waiting: (() => void)[] = []
  readonly #number: number
  #sequence = 0
  #isFetching = false
  #fetchedAt = Number.NEGATIVE_INFINITY

  constructor(world: World, name: string) {
    this.#world = world
    this.name = name
    this.#random = streamOf(world.plan.seed, name)
    this.#number = 1 + Math.floor(streamOf(world.plan.seed, `number of ${name}`)() * 2 ** 40)
    const check = () => {
      this.refresh()
      world.schedule.after(checkIntervalMs * (0.8 + 0.4 * this.#random()), check)
    }
    check()
  }

  /** `mayHedge` allows a read to be answered by a replica, which `end` is then told. */
  call(key: string, command: ByteCommand, end: Call['end'], mayHedge = false): void {
    const call = this.#begin(key, command, end)
    const { plan, clients } = this.#world
    const { hedgeAfterMs } = plan
    const isHedged = mayHedge && hedgeAfterMs !== undefined && command.type === 'get'
    // Nodes hedge the reads of Redis clients, so a read that must not be hedged is sent as by the SDK.
    if (this === clients.at(-1) && plan.hasRedisClient && (mayHedge || command.type !== 'get')) this.#sendRedis(call)
    // The last client sends its reads through any node, so that nodes hedge too.
    else if (this === clients.at(-1) && (plan.hasPlainCaller || isHedged)) this.#sendPlain(call)
    else {
      this.#step(call)
      if (isHedged && !this.#hasOneAddress) this.#world.schedule.after(hedgeAfterMs, () => this.#hedge(call))
    }
  }

  /** Sends a command as a Redis client that has stayed connected to this node. */
  callAt(node: SimNode, key: string, command: ByteCommand, end: Call['end']): void {
    const call = this.#begin(key, command, end)
    const options = { world: this.#world, node, command, isMulti: false }
    this.#sendOnce(call, node, (caller, reply) => new RedisCall({ ...options, caller, reply }).start())
  }

  #begin(key: string, command: ByteCommand, end: Call['end']): Call {
    const until = this.#world.now + callTimeoutMs
    const call: Call = {
      key,
      // Every call is safe to retry, because nodes deduplicate retried writes.
      isRepeatable: true,
      sequence: ++this.#sequence,
      attempts: noAttempts,
      command,
      until,
      end,
      mayHaveRun: false,
      firstSentAt: 0,
      isOver: false,
    }
    this.#world.schedule.at(until, () => this.#fail(call))
    return call
  }

  get #hasOneAddress(): boolean {
    return this.#world.plan.hasOneAddress === true && this === this.#world.clients[0]
  }

  /** Returns the node that a load balancer has connected the client to. It chooses again after a failure. */
  #connectedStep({ attempts }: Call): Step {
    const { running } = this.#world
    if (running.length === 0 || attempts.failedNodes.length >= candidatesMax) return { type: 'backoff' }
    const { name = '', isRunning = false } = this.#connected ?? {}
    if (!isRunning || attempts.failedNodes.includes(name) || attempts.retriedNode === name)
      this.#connected = oneOf(this.#random, running)
    return { type: 'send', node: (this.#connected as SimNode).name, isDirect: false }
  }

  /** Asks a replica. Unlike the SDK, this client also does so while it has a write of the key in flight. */
  #hedge(call: Call): void {
    const world = this.#world
    const ring = this.#routes?.ring
    const replicas = ring?.owners(ring.token(call.key)).slice(1) ?? []
    if (call.isOver || replicas.length === 0) return
    const to = world.named(oneOf(this.#random, replicas))
    world.network.exchange<Answer>({
      from: this,
      to,
      serve: (reply) => {
        this.#arrived(call, to)
        to?.command({ ...call, client: this.#number }, 'hedge', reply)
      },
      settled: (sent) => {
        if (sent.type === 'reply' && sent.reply.type === 'outcome' && sent.reply.outcome.type !== 'held')
          this.#succeed(call, sent.reply)
      },
    })
  }

  #sendPlain(call: Call): void {
    const to = oneOf(this.#random, this.#world.running)
    const sent = { command: call.command, client: 0, sequence: 0, until: Number.POSITIVE_INFINITY }
    this.#sendOnce(call, to, (caller, reply) => to.command({ ...sent, caller }, 'plain', reply))
  }

  /** Sends a command to the node that the client is connected to. Now and then the client connects to another one. */
  #sendRedis(call: Call): void {
    const world = this.#world
    if (!this.#connected?.isRunning || this.#random() < 0.02) this.#connected = oneOf(this.#random, world.running)
    const node = this.#connected
    const options = { world, node, command: call.command, isMulti: this.#random() < 0.6 }
    this.#sendOnce(call, node, (caller, reply) => new RedisCall({ ...options, caller, reply }).start())
  }

  #sendOnce(
    call: Call,
    to: SimNode,
    serve: (caller: { readonly destroyed: boolean }, reply: (answer: Answer) => void) => void,
  ): void {
    const world = this.#world
    const caller = {
      get destroyed() {
        return call.isOver
      },
    }
    call.mayHaveRun = true
    world.network.exchange<Answer>({
      from: this,
      to,
      serve: (reply) => {
        this.#arrived(call, to)
        serve(caller, reply)
      },
      settled: (settled) => {
        if (settled.type === 'reply' && settled.reply.type === 'outcome') this.#succeed(call, settled.reply)
        else this.#fail(call)
      },
    })
  }

  /** Fetches the ring from a node, and tries another node if the first one does not respond. */
  refresh(preferred?: string): void {
    if (this.#isFetching || this.ignoresTopology) return
    this.#isFetching = true
    const at = Math.max(this.#world.now, this.#fetchedAt + refreshIntervalMs)
    this.#world.schedule.at(at, () => this.#fetch(preferred, attemptsOfRefresh))
  }

  #fetch(preferred: string | undefined, attempts: number): void {
    const world = this.#world
    const names = this.#routes?.ring.members.map(({ name }) => name) ?? []
    const name = preferred ?? oneOf(this.#random, names.length > 0 ? [...names, ...world.seedNames] : world.seedNames)
    let isOpen = true
    const fetched = (ring: Ring | undefined) => {
      if (!isOpen) return
      isOpen = false
      if (ring === undefined || ring.members.length === 0) {
        if (attempts > 1) return this.#fetch(undefined, attempts - 1)
      } else if (!this.ignoresTopology && ring !== this.#routes?.ring) {
        this.#routes = { ring, topology: { fleet: fleetName } } as Routes
      }
      this.#isFetching = false
      this.#fetchedAt = world.now
      for (const go of this.#waiting.splice(0)) go()
    }
    world.schedule.after(refreshTimeoutMs, () => fetched(undefined))
    const to = world.named(name)
    world.network.exchange<Ring>({
      from: this,
      to,
      serve: (reply) => to?.topology(reply),
      settled: (sent) => fetched(sent.type === 'reply' ? sent.reply : undefined),
    })
  }

  #step(call: Call) {
    if (call.isOver) return
    const routes = this.#routes
    if (routes === undefined) return this.#pause(call, 50)
    const allows = (node: string) => this.#breaker(node).allows(this.#world.now)
    const step = this.#hasOneAddress ? this.#connectedStep(call) : stepOf(routes, call, allows)
    if (step.type !== 'send') {
      this.refresh()
      const { attempts, backoffMs } = backoffOf(call.attempts, this.#random())
      call.attempts = attempts
      return this.#pause(call, backoffMs + 1)
    }
    this.#send(call, routes, step)
  }

  #send(call: Call, { ring }: Routes, { node, isDirect }: { node: string; isDirect: boolean }): void {
    const world = this.#world
    const begunMs = world.now
    const to = world.named(node)
    const { mayHaveRun } = call
    if (!mayHaveRun) call.firstSentAt = begunMs
    const inDoubtSince = mayHaveRun ? call.firstSentAt : undefined
    this.#breaker(node).sent(begunMs)
    let isOpen = true
    if (world.plan.hedgeAfterMs !== undefined) {
      // A running node answers the SDK's pings, even while a command is waiting.
      const isCutOff = (name: string) => world.network.isHeld(this.name, name) || world.network.isHeld(name, this.name)
      const isSilent = () => isOpen && !call.isOver && (to?.condition !== 'up' || isCutOff(node))
      world.schedule.after(reportSilentMs, () => {
        const replica = ring.owners(ring.token(call.key)).find((owner) => owner !== node)
        if (isSilent() && replica !== undefined && !isCutOff(replica)) world.named(replica)?.reportSilent(node)
      })
      world.schedule.after(closeSilentMs, () => {
        if (!isSilent()) return
        isOpen = false
        this.#breaker(node).failed(begunMs, world.now)
        call.attempts = { ...call.attempts, retriedNode: node }
        const error = new RingholdError('RINGHOLD_CONNECTION_LOST')
        this.#failed(call, ring, { type: 'lost', node, error, ring: undefined })
      })
    }
    world.network.exchange<Answer>({
      from: this,
      to,
      serve: (reply) => {
        this.#arrived(call, to)
        to?.command({ ...call, client: this.#number, inDoubtSince }, isDirect ? 'direct' : 'plain', reply)
      },
      settled: (sent) => {
        if (!isOpen) return
        isOpen = false
        if (sent.type !== 'reply') {
          this.#breaker(node).failed(begunMs, world.now)
          const type = sent.type === 'refused' ? 'refused' : 'lost'
          const error = new RingholdError('RINGHOLD_CONNECTION_LOST')
          if (type === 'refused') call.mayHaveRun = mayHaveRun
          return this.#failed(call, ring, { type, node, error, ring: undefined })
        }
        this.#breaker(node).succeeded()
        const { reply } = sent
        if (reply.ring !== ring.checksum) world.schedule.after(500 + 500 * this.#random(), () => this.refresh(node))
        if (reply.type === 'outcome' && mayHaveRun) world.oracle.retried(call.command, call.firstSentAt, reply.outcome)
        if (reply.type === 'outcome') return this.#succeed(call, reply)
        const failure = { type: 'reply', node, error: reply.error, ring: reply.ring } as const
        if (executedOf(failure) === 'no') call.mayHaveRun = mayHaveRun
        this.#failed(call, ring, failure)
      },
    })
    // If the node has not replied by the call's deadline, its circuit breaker counts a failure.
    world.schedule.at(call.until, () => {
      if (call.isOver === false) this.#breaker(node).failed(begunMs, world.now)
    })
    call.mayHaveRun = true
  }

  #arrived(call: Call, node: SimNode | undefined): void {
    this.#world.oracle.arrived(call.command)
    if (node !== undefined) this.#world.commandArrived(node, !call.isOver)
  }

  #failed(call: Call, ring: Ring, failure: Failure) {
    if (call.isOver) return
    const { attempts } = call
    const ringNow = this.#routes?.ring.checksum ?? ''
    const situation = { call: { ...call, attempts }, ringSent: ring.checksum, ringNow, random: this.#random() }
    const decision = decide(failure, situation)
    if (decision.type === 'give-up' || failure.error.facts.outcomeForgotten) return this.#fail(call)
    call.attempts = decision.attempts
    if (decision.type === 'refresh') {
      this.#waiting.push(() => this.#step(call))
      return this.refresh(failure.node)
    }
    if (decision.refresh) this.refresh(failure.type === 'reply' ? failure.node : undefined)
    if (decision.type === 'backoff') this.#pause(call, decision.backoffMs)
    else this.#step(call)
  }

  #pause(call: Call, ms: number): void {
    this.#world.schedule.after(ms, () => this.#step(call))
  }

  #succeed(call: Call, { outcome, isHedged }: Answer & { type: 'outcome' }): void {
    if (call.isOver) return
    call.isOver = true
    call.end(outcome, isHedged)
  }

  #fail(call: Call): void {
    if (call.isOver) return
    call.isOver = true
    call.end({ type: 'failed', executed: call.mayHaveRun ? 'unknown' : 'no' })
  }

  #breaker(node: string): Breaker {
    let breaker = this.#breakers.get(node)
    if (breaker === undefined) {
      breaker = new Breaker()
      this.#breakers.set(node, breaker)
    }
    return breaker
  }
}

export type { ClientRequest, Command }
export { cacheName, contentType }
