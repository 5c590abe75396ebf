/**
 * Runs a real Ringhold fleet (cluster) for an application's tests. Each node runs the production program in a worker
 * thread of the test process.
 *
 *      await using fleet = await createTestFleet({ nodes: 3 })
 *      const cache = await Ringhold.connect({ nodes: fleet.urls })
 *      await fleet.kill('node-2')      // like SIGKILL: its connections break and its data is lost
 *      await fleet.freeze('node-1')    // like SIGSTOP: it accepts connections, but does not answer until thaw()
 *      await fleet.advance(60_000)     // entries behave as if a minute had passed
 */
import { channel } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { MessageChannel, Worker } from 'node:worker_threads'
import { RingholdError, type TimeAdvance, timeAdvanceChannel } from '@ringhold/sdk/internal/protocol'
import { checkNodeVersion } from '../config/node-version.ts'
import type { ThreadData, ThreadQuestion, ThreadRequest } from './thread.ts'

export interface TestFleetOptions {
  /** The initial number of nodes, from 1 to 16. Default: 3. */
  readonly nodes?: number | undefined
  /**
   * Environment variables for every node, as in production, such as `{ RINGHOLD_COPIES: '3' }`. By default, nodes use
   * free ports and 64 MiB of memory, and do not log. RINGHOLD_NAME and RINGHOLD_SEEDS are always set by the fleet.
   */
  readonly env?: Readonly<Record<string, string>> | undefined
}

/** The default configuration of a test node: free ports, little memory and no logging. */
const defaultEnv = {
  RINGHOLD_PORT: '0',
  RINGHOLD_PEER_PORT: '0',
  RINGHOLD_MEMORY: '64MiB',
  RINGHOLD_LOG_LEVEL: 'silent',
}
const nodesMax = 16
/** How long to wait for all nodes to agree on membership. It is generous, so that a slow machine does not reach it. */
const convergeMsMax = 60_000
/** A node's check visits every ring token, so more frequent polls would slow down the convergence. */
const convergePollMs = 25
/** How far a fleet's time can be advanced in total: 50 years. Versions contain the time, and end in the year 2155. */
const advancedMsMax = 1_577_880_000_000

interface Thread {
  readonly worker: Worker
  readonly urls: { readonly client: string; readonly peer: string; readonly respPort: number | undefined }
  /** The shared memory on which a frozen node's thread blocks. Undefined unless the node is frozen. */
  latch?: Int32Array | undefined
}

/**
 * Starts a fleet whose nodes are named `node-1`, `node-2` and so on. Resolves when all nodes are serving and
 * replication is in sync.
 *
 * Rejects with RINGHOLD_BAD_CONFIG if Node.js is too old, RINGHOLD_BAD_OPTION if `nodes` is out of range,
 * RINGHOLD_INTERNAL if a node exits during start-up (for example because of an invalid `env`), or RINGHOLD_TIMEOUT if
 * the nodes do not converge within 60 s.
 */
export async function createTestFleet({ nodes = 3, env = {} }: TestFleetOptions = {}): Promise<TestFleet> {
  checkNodeVersion()
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > nodesMax)
    throw badOption(`\`nodes\` must be an integer from 1 to ${nodesMax}, not ${String(nodes)}`)
  const fleet = new TestFleet(env)
  try {
    // Start the first node alone, because the other nodes need its address as their seed.
    await fleet.start('node-1')
    await Promise.all(Array.from({ length: nodes - 1 }, (_, at) => fleet.start(`node-${at + 2}`)))
    return fleet
  } catch (error) {
    await fleet.close()
    throw error
  }
}

/**
 * A running test fleet, created by `createTestFleet`. Methods that act on a running node fail with RINGHOLD_BAD_OPTION
 * if no node of that name is running.
 */
export class TestFleet {
  readonly #env: Readonly<Record<string, string>>
  readonly #threads = new Map<string, Thread>()
  /** The threads of the nodes that are still starting, by node name. */
  readonly #starting = new Map<string, Worker>()
  /** The start of a node that has no seeds, until it listens. */
  #founding: Promise<unknown> | undefined
  /** The ports on which each node has last served clients, by node name. */
  readonly #ports = new Map<string, ThreadData['ports']>()
  #advancedMs = 0
  /** The number of calls of `close`, by which a waiting `start` notices one. */
  #closes = 0

  /** @internal Use `createTestFleet` instead. */
  constructor(env: Readonly<Record<string, string>>) {
    this.#env = Object.fromEntries(Object.entries(env).filter(([, value]) => value !== undefined))
  }

  /** The client URLs of the running nodes, including frozen ones, keyed by node name. */
  get nodes(): Readonly<Record<string, string>> {
    return Object.fromEntries([...this.#threads].map(([name, { urls }]) => [name, urls.client]))
  }

  /** The client URLs of the running nodes, to pass as the `nodes` option of `Ringhold.connect`. */
  get urls(): string[] {
    return Object.values(this.nodes)
  }

  /**
   * The URLs for Redis clients of the running nodes, keyed by node name. It is empty unless `env` has
   * `RINGHOLD_RESP_PORT: '0'`.
   */
  get redisUrls(): Readonly<Record<string, string>> {
    const listening = [...this.#threads].filter(([, { urls }]) => urls.respPort !== undefined)
    return Object.fromEntries(
      listening.map(([name, { urls }]) => [name, `redis://${new URL(urls.client).hostname}:${urls.respPort}`]),
    )
  }

  /**
   * Adds a node, or restarts a killed node with an empty store, at its former URLs if their ports are still free.
   * Resolves when the node has received its share of the entries. Rejects with RINGHOLD_BAD_OPTION if the node is
   * already running, and otherwise like `createTestFleet`.
   */
  async start(name: string): Promise<void> {
    const closes = this.#closes
    // Two nodes without seeds would each found a fleet of their own.
    if (this.#founding !== undefined) await this.#founding
    if (closes !== this.#closes) throw unexpectedExit()
    if (this.#threads.has(name) || this.#starting.has(name)) throw badOption(`${name} is already running`)
    const seeds = [...this.#threads.values()].map(({ urls }) => urls.peer).join()
    const env = { ...defaultEnv, ...this.#env, RINGHOLD_NAME: name, RINGHOLD_SEEDS: seeds }
    // No other node is running, so this one need not wait for members that list it.
    if (seeds === '') Object.assign(env, { RINGHOLD_JOIN_TIMEOUT_MS: '0' })
    const listening = this.#launchOnFreePorts(name, env)
    if (seeds === '') this.#founding = listening
    try {
      const { worker, urls } = await listening
      this.#threads.set(name, { worker, urls })
      this.#ports.set(name, { RINGHOLD_PORT: Number(new URL(urls.client).port), RINGHOLD_RESP_PORT: urls.respPort })
    } finally {
      if (seeds === '') this.#founding = undefined
      this.#starting.delete(name)
    }
    await this.#waitForConvergence()
  }

  /**
   * Starts a node, on its former ports if it can. Another socket can take such a port after the thread has found it free.
   * A second thread then checks the ports again, and a third leaves their choice to the operating system.
   */
  async #launchOnFreePorts(name: string, env: Record<string, string>): Promise<Thread> {
    const former = this.#ports.get(name)
    for (const ports of former === undefined ? [] : [former, former]) {
      try {
        return await this.#launch(name, env, ports)
      } catch (error) {
        if (!this.#starting.has(name)) throw error
      }
    }
    return this.#launch(name, env, {})
  }

  /** Starts a node's thread, and resolves when the node has joined. */
  async #launch(name: string, env: Record<string, string>, ports: ThreadData['ports']): Promise<Thread> {
    const workerData: ThreadData = { ports, advancedMs: this.#advancedMs }
    // Clear `execArgv` so that the nodes do not inherit the test runner's loader hooks.
    const worker = new Worker(new URL('./thread.js', import.meta.url), { env, workerData, execArgv: [] })
    this.#starting.set(name, worker)
    return { worker, urls: (await nextMessage(worker)) as Thread['urls'] }
  }

  /** Terminates a node immediately, like SIGKILL. Its peers are not notified, and its data is lost. */
  async kill(name: string): Promise<void> {
    const { worker } = this.#thread(name)
    this.#threads.delete(name)
    await worker.terminate()
  }

  /** Stops a node gracefully, like SIGTERM. Its entries and its subscribers move to the other nodes first. */
  async stop(name: string): Promise<void> {
    const { worker } = this.#thread(name)
    this.thaw(name)
    const exited = once(worker, 'exit')
    worker.ref()
    worker.postMessage({ type: 'stop' } satisfies ThreadRequest)
    await exited
    this.#threads.delete(name)
  }

  /** Pauses a node until `thaw` is called, like SIGSTOP. It still accepts connections, but does not answer. */
  async freeze(name: string): Promise<void> {
    const thread = this.#thread(name)
    if (thread.latch) return
    thread.latch = new Int32Array(new SharedArrayBuffer(4))
    thread.worker.postMessage({ type: 'freeze', latch: thread.latch } satisfies ThreadRequest)
    await nextMessage(thread.worker)
  }

  /** Resumes a frozen node, like SIGCONT. Does nothing if the node is not frozen. */
  thaw(name: string): void {
    const thread = this.#thread(name)
    if (!thread.latch) return
    Atomics.store(thread.latch, 0, 1)
    Atomics.notify(thread.latch, 0)
    thread.latch = undefined
  }

  /**
   * Makes TTLs, stale periods, rate limiters and the near caches of this thread's clients behave as if `ms` milliseconds
   * had passed. Timeouts, failure detection and the locks of running jobs are unaffected. Rejects with
   * RINGHOLD_BAD_OPTION if `ms` is negative or the total exceeds 50 years, and while a node is frozen or starting.
   *
   * The `errorBackoffMs` of those clients passes too. The call first waits up to a second for their background reloads,
   * and after a `kill` until the other nodes have restored the copies.
   */
  async advance(ms: number): Promise<void> {
    const askAll = (question: ThreadQuestion) =>
      Promise.all([...this.#threads.values()].map(({ worker }) => ask(worker, question)))
    // An entry that travels between two nodes would not age.
    this.#checkAdvance(ms)
    await this.#waitForConvergence()
    const fleetIds = (await askAll({ type: 'drain' })).flat() as string[]
    const clients = channel(timeAdvanceChannel)
    const reloads: Promise<unknown>[] = []
    clients.publish({ phase: 'drain', fleetIds, reloads } satisfies TimeAdvance)
    await Promise.allSettled(reloads)
    this.#checkAdvance(ms)
    // A reload with `ack: 'one'` ends before its value has reached the replicas.
    await askAll({ type: 'drain' })
    this.#checkAdvance(ms)
    const lockHolders: string[] = []
    clients.publish({ phase: 'before', fleetIds, lockHolders } satisfies TimeAdvance)
    this.#advancedMs += ms
    await askAll({ type: 'advance', ms, lockHolders })
    clients.publish({ phase: 'after', fleetIds, ms } satisfies TimeAdvance)
  }

  #checkAdvance(ms: number): void {
    const leftMs = advancedMsMax - this.#advancedMs
    if (!Number.isInteger(ms) || ms < 0 || ms > leftMs)
      throw badOption(`\`advance\` takes an integer from 0 to ${leftMs} milliseconds, not ${String(ms)}`)
    for (const [name, { latch }] of this.#threads)
      if (latch) throw badOption(`time cannot advance while ${name} is frozen; thaw or kill it first`)
    if (this.#starting.size > 0) throw badOption('time cannot advance while a node is starting; await `start` first')
  }

  /** Terminates all nodes, including those that are still starting. */
  async close(): Promise<void> {
    this.#closes++
    const starting = [...this.#starting.values()]
    this.#starting.clear()
    await Promise.all(starting.map((worker) => worker.terminate()))
    // A node may have finished starting in the meantime, so list the running nodes only now.
    await Promise.all([...this.#threads.keys()].map((name) => this.kill(name)))
  }

  /** Terminates all nodes at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #thread(name: string): Thread {
    const thread = this.#threads.get(name)
    if (thread) return thread
    throw badOption(
      `node ${JSON.stringify(name)} is not running; running nodes: ${[...this.#threads.keys()].join(', ') || 'none'}`,
    )
  }

  /**
   * Resolves when every unfrozen node has exactly the running nodes on its ring and has synced its replicas. After
   * that, any single node can be killed safely.
   */
  async #waitForConvergence(): Promise<void> {
    const endMs = performance.now() + convergeMsMax
    while (!(await this.#hasConverged())) {
      if (performance.now() > endMs)
        throw new RingholdError('RINGHOLD_TIMEOUT', {
          detail: `the nodes of the test fleet did not converge within ${convergeMsMax} ms`,
        })
      await pause(convergePollMs)
    }
  }

  async #hasConverged(): Promise<boolean> {
    const names = [...this.#threads.keys()]
    const awake = [...this.#threads.values()].filter(({ latch }) => !latch)
    return (await Promise.all(awake.map(({ worker }) => ask(worker, { type: 'check', names })))).every(Boolean)
  }
}

/** Returns a node's own answer, or undefined if its thread ends before it answers. Rejects if it had ended already. */
async function ask(worker: Worker, question: ThreadQuestion): Promise<unknown> {
  if (worker.threadId === -1) throw unexpectedExit()
  const { port1, port2: replyPort } = new MessageChannel()
  worker.postMessage({ ...question, replyPort } satisfies ThreadRequest, [replyPort])
  const [answer] = await Promise.race([once(port1, 'message'), once(port1, 'close').then(() => [])])
  port1.close()
  return answer
}

/**
 * Waits for a worker's next message, and rejects if the worker exits first. The worker keeps the process alive only
 * during this wait.
 */
async function nextMessage(worker: Worker): Promise<unknown> {
  worker.ref()
  const over = new AbortController()
  const ended = once(worker, 'exit', { signal: over.signal }).then(() => {
    throw unexpectedExit()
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

function unexpectedExit(): RingholdError {
  return new RingholdError('RINGHOLD_INTERNAL', {
    detail: 'a node of the test fleet exited unexpectedly; its error is on stderr',
  })
}

function badOption(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_OPTION', { detail })
}
