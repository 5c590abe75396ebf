/** Runs the real client in virtual time, against a scripted node in place of its connections. */
import { Cache } from '#sdk/cache.js'
import { isBatch } from '#sdk/call/order/key-order.js'
import { clientStateOf } from '#sdk/client-state.js'
import { Engine } from '#sdk/engine.js'
import { type RingholdOptions, settingsOf } from '#sdk/options.js'
import { type Command, type Outcome, RingholdError, readOperation, ringOf, typedOf } from '#sdk/protocol/index.js'
import { resultTags } from '#sdk/protocol/operation-result.js'
import { seedOfFleet } from '#sdk/ring/index.js'
import type { Attempt } from '#sdk/transport/attempt.js'
import type { Connection, TopologyAnswer } from '#sdk/transport/connection.js'
import { seed } from '../../seed.ts'
import { seededRandom } from '../../sim/random.ts'
import { VirtualTime } from '../../sim/sdk/virtual-time.ts'
import { answerFrameOf, batchOutcomeOf, commandsOfBatch } from '../fake-session.ts'

/** A node that answers each command or key batch after a round trip. Its limiters have 100 tokens, and gain none. */
export class ScriptedNode implements Connection {
  readonly url = 'http://127.0.0.1:1'
  readonly isPinged = false
  roundTripMs = 20
  /** How long the node needs for each command. It executes them in order. */
  commandMs = 0
  /** The node stops a key batch after this many commands, as at its work limit. */
  batchLengthMax = Number.POSITIVE_INFINITY
  #busyUntilMs = 0
  /** The node executes nothing before this time. */
  pausedUntilMs = 0
  /** The node never answers a command on this key. */
  stuckKey: string | undefined
  /** The number of coming attempts whose connection is lost. */
  losses = 0
  /** How often the client has asked to replace its connections. */
  distrusted = 0
  readonly numbers = new Map<string, number>()
  readonly #time: VirtualTime
  #ids = 0

  constructor(time: VirtualTime) {
    this.#time = time
  }

  submit(attempt: Attempt): void {
    if (attempt.withdraw?.()) return
    attempt.id = ++this.#ids
    if (attempt.command.key === this.stuckKey) return
    const time = this.#time
    if (this.losses > 0) {
      this.losses--
      const error = new RingholdError('RINGHOLD_CONNECTION_LOST')
      time.after(1, () => attempt.fail({ type: 'lost', error, ring: undefined }))
      return
    }
    const { sentMs, leftMs, sequence } = attempt
    const willExpire = sequence !== 0 && this.#busyUntilMs > sentMs + leftMs
    if (!willExpire) this.#busyUntilMs = Math.max(this.#busyUntilMs, time.nowMs) + this.commandMs
    time.after(Math.max(this.roundTripMs / 2, Math.max(this.pausedUntilMs, this.#busyUntilMs) - time.nowMs), () => {
      const isExpired = sequence !== 0 && time.nowMs > sentMs + leftMs
      const outcome = isExpired ? undefined : this.#answer(attempt.command as Command)
      time.after(this.roundTripMs / 2, () => {
        const error = new RingholdError('RINGHOLD_TIMEOUT', { executed: 'no' })
        if (attempt.isCancelled) attempt.answeredLate?.(isExpired ? error : undefined)
        else if (outcome === undefined) attempt.fail({ type: 'reply', error, ring: undefined })
        else attempt.succeed(outcome)
      })
    })
  }

  #answer(command: Command): Outcome {
    if (!isBatch(command)) return this.#execute(command, typedOf(command)?.request)
    const parts = commandsOfBatch(command).slice(0, this.batchLengthMax)
    return batchOutcomeOf(parts.map(({ id, command, request }) => answerFrameOf(id, this.#execute(command, request))))
  }

  /** `request` is that of a typed operation, which is always a limiter's. */
  #execute(command: Command, request: Uint8Array | undefined): Outcome {
    const key = command.key as string
    const number = this.numbers.get(key) ?? 0
    const written = { version: this.#ids, copies: 1 }
    if (command.type === 'increment') {
      const value = BigInt(number) + command.by
      this.numbers.set(key, Number(value))
      return { type: 'counted', value, created: number === 0, ...written }
    }
    if (command.type === 'delete') return { type: 'deleted', ...written }
    if (command.type !== 'set' && command.type !== 'get') return { type: 'miss' }
    if (request === undefined) return command.type === 'get' ? { type: 'miss' } : { type: 'created', ...written }
    const { cost } = readOperation(request, 0, request.length).head as { cost: number }
    const isAllowed = number + Math.max(cost, 1) <= 100
    if (isAllowed) this.numbers.set(key, number + cost)
    const value = Buffer.alloc(25)
    value[0] = resultTags.present
    value.writeDoubleLE(isAllowed ? 0 : 60_000, 9)
    return { type: 'hit', value, contentType: '', ...written }
  }

  async topology(): Promise<TopologyAnswer> {
    const members = [{ name: 'node-1', url: this.url, status: 'alive', incarnation: 1, zone: '', weight: 1 }] as const
    const shape = { members, ringSeed: seedOfFleet('ringhold'), copies: 1 }
    const topology = { fleet: 'ringhold', tokens: 16_384, ring: ringOf(shape).checksum, node: 'node-1', ...shape }
    return { type: 'topology', reply: { topology, etag: undefined } }
  }

  distrust(): void {
    this.distrusted++
  }

  noteTimeout = (): boolean => false
  silentMs = (): number => 0
  ping(): void {}
  reportSilent(): void {}
  exchange = (): Promise<never> => Promise.reject(new Error('the scripted node has no HTTP routes'))
  async close(): Promise<void> {}
  async destroy(): Promise<void> {}
}

export interface VirtualClient {
  readonly engine: Engine
  readonly client: Cache
  readonly node: ScriptedNode
  readonly time: VirtualTime
}

export async function virtualClient(
  options: Partial<RingholdOptions> = {},
  isConnected = true,
): Promise<VirtualClient> {
  const time = new VirtualTime()
  const node = new ScriptedNode(time)
  const settings = settingsOf({ nodes: node.url, routing: 'direct', awakeUs: 0, ...options })
  const engine = new Engine(settings, { runtime: time.runtimeOf(seededRandom(seed)), openConnection: () => node })
  if (isConnected) await time.until(engine.connect())
  return { engine, client: new Cache(clientStateOf(engine), settings.cache), node, time }
}
