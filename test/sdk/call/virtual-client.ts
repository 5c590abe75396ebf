/** Runs the real client in virtual time, against a scripted node in place of its connections. */
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, resolve } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { compileFunction } from 'node:vm'
import type { Ringhold, RingholdOptions } from '#sdk/index.js'
import { allCapabilities, type Outcome, RingholdError, ringOf } from '#sdk/protocol/index.js'
import { resultTags } from '#sdk/protocol/operation-result.js'
import { seedOfFleet } from '#sdk/ring/index.js'
import type { Attempt } from '#sdk/transport/attempt.js'
import type { Connection, TopologyAnswer } from '#sdk/transport/connection.js'

interface Timer {
  readonly dueMs: number
  readonly task: () => void
}

export class VirtualTime {
  nowMs = 0
  /** The pending timers, in the order in which they are due. */
  readonly #timers: Timer[] = []

  after(ms: number, task: () => void): void {
    const dueMs = this.nowMs + ms
    this.#timers.splice(this.#timers.findLastIndex((other) => other.dueMs <= dueMs) + 1, 0, { dueMs, task })
  }

  /** Lets time pass until the promise has settled. */
  async until<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false
    const settled = promise.finally(() => {
      isSettled = true
    })
    settled.catch(() => {})
    for (await nextTurn(); !isSettled; await nextTurn()) {
      const { dueMs, task } = this.#timers.shift() as Timer
      this.nowMs = dueMs
      task()
    }
    return settled
  }

  /** Returns stand-ins for the modules of Node.js from which the client takes its time. */
  modules(): Record<string, unknown> {
    const start = (task: () => void, ms: number, repeats: boolean) => {
      const handle = { isCleared: false, unref: () => handle }
      const fire = (): void => {
        if (handle.isCleared) return
        if (repeats) this.after(ms, fire)
        task()
      }
      this.after(ms, fire)
      return handle
    }
    const clear = (handle?: { isCleared: boolean }) => handle && Object.assign(handle, { isCleared: true })
    return {
      'node:perf_hooks': { performance: { now: () => this.nowMs } },
      'node:timers': {
        setTimeout: (task: () => void, ms: number) => start(task, ms, false),
        setInterval: (task: () => void, ms: number) => start(task, ms, true),
        setImmediate: (task: () => void) => start(task, 0, false),
        clearTimeout: clear,
        clearInterval: clear,
      },
    }
  }
}

/** A node that answers each command after a round trip. Its limiters have 100 tokens, and gain none. */
export class ScriptedNode implements Connection {
  readonly url = 'http://127.0.0.1:1'
  readonly capabilities = allCapabilities
  readonly isPinged = false
  roundTripMs = 20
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
    time.after(Math.max(this.roundTripMs / 2, this.pausedUntilMs - time.nowMs), () => {
      const isExpired = sequence !== 0 && time.nowMs > sentMs + leftMs
      const outcome = isExpired ? undefined : this.#execute(attempt)
      time.after(this.roundTripMs / 2, () => {
        const error = new RingholdError('RINGHOLD_TIMEOUT', { executed: 'no' })
        if (attempt.isCancelled) attempt.answeredLate?.(isExpired ? error : undefined)
        else if (outcome === undefined) attempt.fail({ type: 'reply', error, ring: undefined })
        else attempt.succeed(outcome)
      })
    })
  }

  #execute({ command }: Attempt): Outcome {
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
    if (command.typed === undefined) return command.type === 'get' ? { type: 'miss' } : { type: 'created', ...written }
    const { cost } = command.typed.operation as { cost: number }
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
  async handshake(): Promise<void> {}
  async close(): Promise<void> {}
  async destroy(): Promise<void> {}
}

const build = fileURLToPath(new URL('../../../../sdk/dist/commonjs/', import.meta.url))
const require = createRequire(`${build}index.js`)
const compiled = new Map<string, ReturnType<typeof compileFunction>>()

/** Evaluates a private copy of a file of the CommonJS build. `modules` has the stand-ins and the loaded files. */
function load(file: string, modules: Record<string, unknown>): unknown {
  const run =
    compiled.get(file) ?? compileFunction(readFileSync(file, 'utf8'), ['module', 'require'], { filename: file })
  compiled.set(file, run)
  const module = { exports: {} }
  run(module, (name: string) => {
    if (!name.startsWith('.')) return modules[name] ?? require(name)
    const path = resolve(dirname(file), name)
    modules[path] ??= load(path, modules)
    return modules[path]
  })
  return module.exports
}

export interface VirtualClient {
  readonly client: Ringhold
  readonly node: ScriptedNode
  readonly time: VirtualTime
}

export async function virtualClient(options: Partial<RingholdOptions> = {}): Promise<VirtualClient> {
  const time = new VirtualTime()
  const node = new ScriptedNode(time)
  const modules = { ...time.modules(), [resolve(build, 'transport/connection.js')]: { openConnection: () => node } }
  const sdk = load(resolve(build, 'client.js'), modules) as { Ringhold: typeof Ringhold }
  const client = await time.until(sdk.Ringhold.connect({ nodes: node.url, routing: 'direct', awakeUs: 0, ...options }))
  return { client, node, time }
}
