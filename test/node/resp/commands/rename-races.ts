/**
 * A worker thread that runs concurrent renames against a model of the store, in every order of their single-key
 * commands. It answers each `Race` with its endings. The search makes millions of promises, which are several times
 * slower in a thread in which tap tracks them.
 */
import { parentPort } from 'node:worker_threads'
import { type Hit, type Outcome, selfChecks } from '@ringhold/sdk/internal/protocol'
import { operate } from '#node/operations/operate.js'
import { CommandError } from '#node/operations/wire/errors.js'
import { ok } from '#node/operations/wire/reply.js'
import { DeferredResult } from '#node/replication/commands/command-result.js'
import type { NodeCommand } from '#node/replication/node-command.js'
import { Rename } from '#node/resp/commands/rename.js'
import { Key } from '#node/resp/execution/key.js'
import type { Barrier } from '#node/resp/execution/steps.js'
import { contextAt } from '../../operations/context.ts'

/** The keys have one letter, so that 'xy' stands for `RENAME x y`. A single letter stands for an `EXPIRE` of that key. */
export interface Race {
  readonly keys: Readonly<Record<string, string>>
  readonly clients: readonly string[]
  /** A rename with few attempts behaves like one that has already used up the others. */
  readonly attemptsMax: number
}

export interface Ending {
  readonly values: Readonly<Record<string, string>>
  /** The number of renames that have replied `OK`. */
  readonly moves: number
  readonly trace: readonly string[]
}

/** One execution of a race, in which the test chooses the client that runs its next command. */
class Execution {
  readonly #entries = new Map<string, Hit>()
  /** The next command of each client that has not finished. */
  readonly waiting = new Map<number, () => void>()
  /** The outcomes that each client has received, which determine its state. */
  readonly #histories: string[]
  readonly #trace: string[] = []
  #version = 0
  #moves = 0
  #paused = (): void => {}

  constructor({ keys, clients }: Race) {
    this.#histories = clients.map(() => '')
    for (const [key, value] of Object.entries(keys)) this.#store(key, Buffer.from(value))
  }

  static async after(race: Race, order: readonly number[]): Promise<Execution> {
    const execution = new Execution(race)
    for (const [client, keys] of race.clients.entries())
      await execution.#untilPause(() => execution.#start(client, keys, race.attemptsMax))
    for (const client of order) await execution.advance(client)
    return execution
  }

  get state(): string {
    const entries = [...this.#entries].map(([key, { value, version }]) => `${key}=${value}@${version}`)
    return [...entries.sort(), ...this.#histories].join('|')
  }

  get ending(): Ending {
    const values = Object.fromEntries([...this.#entries].map(([key, { value }]) => [key, `${value}`]))
    return { values, moves: this.#moves, trace: this.#trace }
  }

  advance(client: number): Promise<void> {
    const next = this.waiting.get(client) as () => void
    this.waiting.delete(client)
    return this.#untilPause(next)
  }

  /** Calls `action`, and resolves when its client waits for another command or has finished. */
  #untilPause(action: () => void): Promise<void> {
    return new Promise((resolve) => {
      this.#paused = resolve
      action()
    })
  }

  #wait(client: number, next: () => void): void {
    this.waiting.set(client, next)
    this.#paused()
  }

  #start(client: number, [source = '', destination]: string, attemptsMax: number): void {
    const finish = (isMoved: boolean): void => {
      this.#histories[client] = `finished ${isMoved}`
      this.#moves += Number(isMoved)
      this.#paused()
    }
    const touch = (): void => {
      const entry = this.#entries.get(source)
      if (entry !== undefined) this.#store(source, entry.value)
      this.#trace.push(`${client}: expire ${source}`)
      finish(false)
    }
    const begin = (command: NodeCommand): DeferredResult => {
      const result = new DeferredResult()
      this.#wait(client, () => {
        const key = Buffer.from(command.key).toString()
        const outcome = this.#execute(key, command)
        const seen = command.type === 'get' && outcome.type === 'hit' ? `${outcome.value}` : outcome.type
        const line = `${command.operation ? 'take' : command.type} ${key}: ${seen}`
        this.#trace.push(`${client}: ${line}`)
        this.#histories[client] += `${line} ${JSON.stringify(outcome)},`
        result.succeed({ outcome } as never)
      })
      return result
    }
    if (destination === undefined) this.#wait(client, touch)
    else
      void new Rename(stepOf(begin), keyOf(source), keyOf(destination), attemptsMax)
        .run(() => {})
        .then((reply) => {
          if (reply instanceof CommandError && reply.message !== 'ERR no such key') throw new Error(reply.message)
          finish(reply === ok)
        })
  }

  #execute(key: string, { type, operation, condition, value }: NodeCommand): Outcome {
    const entry = this.#entries.get(key)
    if (type === 'get') return entry ?? ({ type: 'miss' } as Outcome)
    if (operation !== undefined) {
      const stored = entry && { ...entry, valueBytes: entry.value.length, expiresAt: undefined, tags: undefined }
      const result = operate(operation, stored, contextAt(0))
      if (result.entry === undefined) this.#entries.delete(key)
      return { type: 'hit', value: result.reply, contentType: '', version: 0 }
    }
    const expected = condition?.type === 'version' ? condition.versions[0] : undefined
    if (condition !== undefined && expected !== entry?.version) return { type: 'condition-failed' }
    if (type === 'set') return { type: entry ? 'replaced' : 'created', version: this.#store(key, value) } as Outcome
    this.#entries.delete(key)
    return { type: 'deleted' } as Outcome
  }

  #store(key: string, value: Uint8Array): number {
    const version = ++this.#version
    this.#entries.set(key, { type: 'hit', value: Buffer.from(value), contentType: 'text/plain', version })
    return version
  }
}

function keyOf(name: string): Key {
  return new Key('default', Buffer.from(name), 0, name.length)
}

/** Returns the step of a connected client whose commands go to `begin`. */
function stepOf(begin: (command: NodeCommand) => DeferredResult): Barrier {
  const presence = { guard: { version: 0, lateAt: Number.POSITIVE_INFINITY }, wrote: () => {} }
  const host = { backend: { begin, now: () => 0, caches: new Map() }, presence, now: 0 }
  return { host, acceptedAt: 0 } as unknown as Barrier
}

/** Searches all interleavings depth first, and returns one ending for each result that they can have. */
async function endingsOf(race: Race): Promise<Ending[]> {
  const endings = new Map<string, Ending>()
  const visited = new Set<string>()
  const orders: number[][] = [[]]
  for (let order = orders.pop(); order !== undefined; order = orders.pop()) {
    const execution = await Execution.after(race, order)
    for (let { state } = execution; !visited.has(state); state = execution.state) {
      visited.add(state)
      const [next, ...others] = execution.waiting.keys()
      if (next === undefined) {
        const { ending } = execution
        endings.set(JSON.stringify([ending.values, ending.moves]), ending)
        break
      }
      for (const other of others) orders.push([...order, other])
      order.push(next)
      await execution.advance(next)
    }
  }
  return [...endings.values()]
}

selfChecks.poisons = true
parentPort?.on('message', async (race: Race) => {
  const endings = await endingsOf(race)
  if (selfChecks.failures > 0) throw new Error(`${selfChecks.failures} assertions have failed`)
  parentPort?.postMessage(endings)
})
