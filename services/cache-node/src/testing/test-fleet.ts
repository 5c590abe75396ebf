/**
 * A fleet for the tests of an application. Each node is a thread of the test's own process, and runs the program that people run:
 *
 *      await using fleet = await createTestFleet({ nodes: 3 })
 *      const cache = await Ringhold.connect({ nodes: fleet.urls })
 *      await fleet.kill('node-2')      as SIGKILL does: its sockets break, and what it held is gone
 *      await fleet.freeze('node-1')    as SIGSTOP does: it can be connected to, and does not answer until thaw
 */
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { RingholdError, type Topology } from '@ringhold/sdk/protocol'
import type { NodeStats } from '../http/admin/stats-route.ts'

export interface TestFleetOptions {
  /** How many nodes to start with, 1 to 16. Default: 3. */
  readonly nodes?: number | undefined
  /** Variables of the nodes, as in production, e.g. `{ RINGHOLD_COPIES: '3' }`. */
  readonly env?: Readonly<Record<string, string>> | undefined
}

/** What a node of a test is unless it is told otherwise: it takes little, finds its ports itself, and says nothing. */
const usual = { RINGHOLD_PORT: '0', RINGHOLD_PEER_PORT: '0', RINGHOLD_MEMORY: '64MiB', RINGHOLD_LOG_LEVEL: 'silent' }
const nodesMax = 16
/** Until all nodes agree who belongs to the fleet. Only what never comes is to run into it. */
const agreeMsMax = 60_000

interface Thread {
  readonly worker: Worker
  readonly urls: { readonly client: string; readonly peer: string }
  /** Set while it is frozen: what holds the thread. */
  gate?: Int32Array | undefined
}

/** createTestFleet resolves when all nodes serve, and have copies of each other's entries. Rejects with RINGHOLD_BAD_OPTION. */
export async function createTestFleet({ nodes = 3, env = {} }: TestFleetOptions = {}): Promise<TestFleet> {
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > nodesMax)
    throw badOption(`\`nodes\` must be a whole number from 1 to ${nodesMax}, not ${String(nodes)}`)
  const fleet = new TestFleet(env)
  try {
    // The others need its address.
    await fleet.start('node-1')
    await Promise.all(Array.from({ length: nodes - 1 }, (_, at) => fleet.start(`node-${at + 2}`)))
    return fleet
  } catch (error) {
    await fleet.close()
    throw error
  }
}

export class TestFleet {
  readonly #env: Readonly<Record<string, string>>
  readonly #threads = new Map<string, Thread>()
  /** Those that are on their way to be members. */
  readonly #starting = new Set<string>()

  /** @internal Use createTestFleet. */
  constructor(env: Readonly<Record<string, string>>) {
    this.#env = env
  }

  /** URLs of the nodes that run, by name. */
  get nodes(): Readonly<Record<string, string>> {
    return Object.fromEntries([...this.#threads].map(([name, { urls }]) => [name, urls.client]))
  }

  /** What a client takes as its `nodes`. */
  get urls(): string[] {
    return Object.values(this.nodes)
  }

  /** start adds a node of this name, or brings back one that was killed: empty. Resolves when it has its share of the entries. */
  async start(name: string): Promise<void> {
    if (this.#threads.has(name) || this.#starting.has(name)) throw badOption(`${name} runs already`)
    this.#starting.add(name)
    const seeds = [...this.#threads.values()].map(({ urls }) => urls.peer).join()
    const env = { ...usual, ...this.#env, RINGHOLD_NAME: name, RINGHOLD_SEEDS: seeds }
    // Hooks of a test runner are for the test, and not for its nodes.
    const worker = new Worker(new URL('./thread.js', import.meta.url), { env, execArgv: [] })
    try {
      const urls = (await answerOf(worker)) as Thread['urls']
      this.#threads.set(name, { worker, urls })
    } finally {
      this.#starting.delete(name)
    }
    await this.#agreed()
  }

  /** kill ends a node at once, without a word to anyone. */
  async kill(name: string): Promise<void> {
    const { worker } = this.#thread(name)
    this.#threads.delete(name)
    await worker.terminate()
  }

  /** freeze holds a node where it is, until thaw. */
  async freeze(name: string): Promise<void> {
    const thread = this.#thread(name)
    if (thread.gate) return
    thread.gate = new Int32Array(new SharedArrayBuffer(4))
    thread.worker.postMessage(thread.gate)
    await answerOf(thread.worker)
  }

  /** thaw lets a frozen node go on. */
  thaw(name: string): void {
    const thread = this.#thread(name)
    if (!thread.gate) return
    Atomics.store(thread.gate, 0, 1)
    Atomics.notify(thread.gate, 0)
    thread.gate = undefined
  }

  /** close ends all nodes. */
  async close(): Promise<void> {
    await Promise.all([...this.#threads.keys()].map((name) => this.kill(name)))
  }

  /** Ends all nodes at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #thread(name: string): Thread {
    const thread = this.#threads.get(name)
    if (thread) return thread
    throw badOption(`no node ${JSON.stringify(name)} runs; there are ${[...this.#threads.keys()].join(', ')}`)
  }

  /** Resolves when each node that can answer has all that run on its ring, no others, and the copies that are its: any one may be killed. */
  async #agreed(): Promise<void> {
    const endMs = performance.now() + agreeMsMax
    while (!(await this.#isAgreed())) {
      if (performance.now() > endMs) throw new RingholdError('RINGHOLD_TIMEOUT', { detail: 'the nodes do not agree' })
      await pause(5)
    }
  }

  async #isAgreed(): Promise<boolean> {
    const names = [...this.#threads.keys()].sort().join()
    const awake = [...this.#threads.values()].filter(({ gate }) => !gate)
    return (await Promise.all(awake.map(({ urls }) => isSettled(urls.client, names)))).every(Boolean)
  }
}

async function isSettled(url: string, names: string): Promise<boolean> {
  const { members } = (await (await fetch(`${url}/v1/topology`)).json()) as Partial<Topology>
  const serving = members?.filter(({ status }) => status === 'alive' || status === 'suspect') ?? []
  const found = serving.map(({ name }) => name).sort()
  if (found.join() !== names) return false
  const { copies } = (await (await fetch(`${url}/v1/stats`)).json()) as NodeStats
  const { tokens, underReplicatedTokens, syncingTokens } = copies
  return tokens.claiming + tokens.provisional + underReplicatedTokens + syncingTokens === 0
}

/** What a node says next; a process does not stay for its nodes alone. Rejects if it ends instead. */
async function answerOf(worker: Worker): Promise<unknown> {
  worker.ref()
  const over = new AbortController()
  const ended = once(worker, 'exit', { signal: over.signal }).then(() => {
    throw new RingholdError('RINGHOLD_INTERNAL', { detail: 'the node ended; stderr says why' })
  })
  try {
    const [answer] = await Promise.race([once(worker, 'message', { signal: over.signal }), ended])
    return answer
  } finally {
    ended.catch(() => undefined)
    over.abort()
    worker.unref()
  }
}

function badOption(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_OPTION', { detail })
}
