/**
 * The worker thread of a test fleet node. It runs the production program, posts the node's addresses once the node has
 * joined, and then serves the fleet's requests. These are messages, so that no proxy, HTTP mock, access token or
 * certificate affects them.
 */
import { createServer } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { type MessagePort, parentPort, workerData } from 'node:worker_threads'
import type { CacheNode } from '../node.ts'

export interface ThreadData {
  /** The ports that the node had before its restart, by their environment variables. */
  readonly ports: Readonly<Record<string, number | undefined>>
  /** How far the fleet's time has been advanced. */
  readonly advancedMs: number
}

export type ThreadRequest =
  /** Imitates SIGTERM. */
  | { readonly type: 'stop' }
  /** Imitates SIGSTOP until the latch is notified. */
  | { readonly type: 'freeze'; readonly latch: Int32Array }
  | (ThreadQuestion & { readonly replyPort: MessagePort })

export type ThreadQuestion =
  /** Answers whether exactly the named nodes serve, and this node has synced its replicas. */
  | { readonly type: 'check'; readonly names: readonly string[] }
  /** Answers with the fleet's IDs when the node's writes have reached their replicas. */
  | { readonly type: 'drain' }
  /** Ages the entries, and moves the wall clock forward. */
  | { readonly type: 'advance'; readonly ms: number; readonly lockHolders: readonly string[] }

/** How long a drain waits. A node that is never idle within this time has writes that are concurrent with the advance. */
const drainMs = 1_000

const data: ThreadData = workerData
for (const [variable, port] of Object.entries(data.ports))
  if (port && process.env[variable] === '0' && (await isFree(port))) process.env[variable] = String(port)

// This precedes the import, because the node keeps references to `Date.now`.
let { advancedMs } = data
const realNow = Date.now
Date.now = () => realNow() + advancedMs

// Import by URL, because main.js is bundled from this compiler output and does not exist at compile time.
const { node }: { node: CacheNode } = await import(new URL('../main.js', import.meta.url).href)

parentPort?.on('message', async (request: ThreadRequest) => {
  if (request.type === 'stop') return void process.emit('SIGTERM', 'SIGTERM')
  if (request.type === 'check') return request.replyPort.postMessage(hasConverged(request.names))
  if (request.type === 'drain') return request.replyPort.postMessage(await drain())
  if (request.type === 'advance') return request.replyPort.postMessage(advance(request.ms, request.lockHolders))
  parentPort?.postMessage('frozen')
  Atomics.wait(request.latch, 0, 0)
})
parentPort?.postMessage({ client: node.clientUrl, peer: node.peerUrl, respPort: node.respPort })

function hasConverged(names: readonly string[]): boolean {
  const serving = [...node.view.values()].filter(({ status }) => status === 'alive' || status === 'suspect')
  if (serving.length !== names.length || serving.some(({ name }) => !names.includes(name))) return false
  const { tokens, underReplicatedTokens, syncingTokens } = node.replication
  return node.isReplicated && tokens.claiming + tokens.provisional + underReplicatedTokens + syncingTokens === 0
}

async function drain(): Promise<readonly string[]> {
  const isBusy = ({ writes, waiting } = node.engine.borrowed) => writes !== 0 || waiting !== 0
  for (const endMs = performance.now() + drainMs; isBusy() && performance.now() < endMs;) await pause(1)
  return node.fleetIds
}

function advance(ms: number, lockHolders: readonly string[]): void {
  const { clock, store } = node
  store.age(ms, lockHolders, clock.now())
  advancedMs += ms
  // The jump looks like a pause of the machine. The clock notices it within a millisecond, and gossip must not see it.
  for (const endMs = clock.now() + 2; clock.now() < endMs;);
  clock.takeSuspectedPause()
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy()).on('error', () => resolve(false))
    server.listen(port, process.env.RINGHOLD_HOST ?? '127.0.0.1', () => server.close(() => resolve(true)))
  })
}
