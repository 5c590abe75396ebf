/** Restarts and kills nodes as an operator would: one at a time, and only when every entry has two copies. */
import { setTimeout as pause } from 'node:timers/promises'
import { until } from '#support/until.ts'
import type { Fleet, Report } from '../fleet.ts'
import type { RedisNode } from './redis-client.ts'

/**
 * Interval for polling the replication status. A shorter interval measures restart times more precisely, but costs the
 * nodes more CPU.
 */
const pollMs = 400

/** Copying yields to clients for 30 s, and then gets as long again at full speed. */
const reliefAfterMs = 60_000

/**
 * Pauses the load for a fleet that is short of CPU. Its replicas keep timing out, so that under load some entries may
 * always lack a copy.
 */
export interface Relief {
  /** Pauses the load if a node has waited for a CPU during most of the time since `sinceMs`. */
  offer(sinceMs: number): void
  end(): void
}

export class Restarts {
  readonly #fleet: Fleet
  /** Plain HTTP requests in flight, by the index of each node that is in service. */
  readonly #inService = new Map<number, Set<Promise<void>>>()
  readonly #respPorts: readonly number[]
  #requests = 0
  #connections = 0

  constructor(fleet: Fleet, respPorts: readonly number[]) {
    this.#respPorts = respPorts
    this.#fleet = fleet
    for (const index of fleet.nodes.keys()) this.#inService.set(index, new Set())
  }

  /**
   * Sends a plain HTTP request to the next node in service, like a round-robin load balancer. Connection failures are
   * not retried, so a node is drained before it is stopped. Requests that other nodes forward to the stopped node must
   * still succeed.
   */
  async viaNode(request: (url: string) => Promise<void>): Promise<void> {
    const nodes = [...this.#inService]
    const [index, inFlight] = nodes[this.#requests++ % nodes.length] as [number, Set<Promise<void>>]
    const reply = request(this.#fleet.node(index).url)
    inFlight.add(reply)
    await reply
    inFlight.delete(reply)
  }

  /** Returns the next node in service for a Redis connection. Such connections are not drained before a node stops. */
  nextRedisNode(): RedisNode {
    const indexes = [...this.#inService.keys()]
    const index = indexes[this.#connections++ % indexes.length] as number
    const node = this.#fleet.node(index)
    return { port: this.#respPorts[index] as number, isStopped: () => node.isAskedToEnd }
  }

  /** Stops a node and starts it again. Returns the milliseconds from the signal until all copies are restored. */
  async restart(index: number, signal: 'SIGTERM' | 'SIGKILL', runEnded: AbortSignal, relief: Relief): Promise<number> {
    const fleet = this.#fleet
    const inFlight = this.#inService.get(index) ?? []
    this.#inService.delete(index)
    await Promise.all(inFlight)
    await this.#replicated(relief)
    const beganMs = performance.now()
    const node = fleet.node(index)
    void node.end(signal)
    await until(() => !node.isRunning, `${node.name} has exited`)
    const ending = await node.ended
    if (signal === 'SIGTERM' && ending !== 0) throw new Error(`${node.name} exited with ${ending} after SIGTERM`)
    if (signal === 'SIGKILL') await fleet.agree()
    runEnded.throwIfAborted()
    fleet.spawn(index)
    await fleet.agree()
    await this.#replicated(relief)
    this.#inService.set(index, new Set())
    return performance.now() - beganMs
  }

  /**
   * Waits until every entry has two copies. Unlike `Fleet.settle`, it does not wait for nodes to drop entries that they
   * no longer own. A node may keep such entries while memory is full.
   *
   * A slow machine may take any time, so the wait fails only when the work that is left stops shrinking.
   */
  async #replicated(relief: Relief): Promise<void> {
    const beganMs = performance.now()
    let fewest = Number.POSITIVE_INFINITY
    const hasProgressed = async (): Promise<boolean> => {
      if (performance.now() - beganMs > reliefAfterMs) relief.offer(beganMs)
      const reports = await this.#fleet.reports()
      const pending = reports.reduce((sum, report) => sum + pendingOf(report), 0)
      if (pending >= fewest) throw new Error(JSON.stringify(reports.map(({ node, copies }) => ({ node, copies }))))
      fewest = pending
      return true
    }
    for (;;) {
      await until(hasProgressed, 'more entries have two copies', { everyMs: pollMs })
      if (fewest === 0) return relief.end()
      await pause(pollMs)
    }
  }
}

/** Returns the number of ring tokens and hints for which a node still has work to do. */
function pendingOf({ copies: { tokens, underReplicatedTokens, syncingTokens, hints } }: Report): number {
  return tokens.claiming + tokens.provisional + underReplicatedTokens + syncingTokens + hints
}
