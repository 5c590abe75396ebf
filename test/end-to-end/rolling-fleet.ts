/** A fleet of three real nodes for rolling restarts with different settings or a different version. */

import type { TlsOptions } from '@ringhold/sdk'
import { Agent, fetch } from 'undici'
import { freePorts } from '#support/free-ports.ts'
import { type NodeProcess, type NodeProcessOptions, startProcess } from '#support/node-process.ts'
import { until } from '#support/until.ts'
import type { Test } from '#tap'

const size = 3

export class RollingFleet {
  readonly urls: readonly string[]
  readonly peerUrls: readonly string[]
  readonly nodes: NodeProcess[]
  readonly #t: Test
  readonly #ports: readonly number[]
  readonly #tls: (() => TlsOptions) | undefined

  /**
   * Starts all nodes without waiting for them. Call `whole()` to wait until the fleet is healthy. For nodes that use
   * TLS, `tls` returns the options of a client.
   */
  static async start(t: Test, options: NodeProcessOptions = {}, tls?: () => TlsOptions): Promise<RollingFleet> {
    return new RollingFleet(t, await freePorts(2 * size), options, tls)
  }

  private constructor(t: Test, ports: readonly number[], options: NodeProcessOptions, tls?: () => TlsOptions) {
    const at = (port: number) => `${tls ? 'https' : 'http'}://127.0.0.1:${port}`
    this.#t = t
    this.#ports = ports
    this.#tls = tls
    this.urls = ports.slice(0, size).map(at)
    this.peerUrls = ports.slice(size).map(at)
    this.nodes = this.urls.map((_, index) => this.#start(index, options))
  }

  /** Stops a node gracefully and restarts it with `options`. Resolves when the fleet is healthy again. */
  async replace(index: number, options: NodeProcessOptions = {}): Promise<void> {
    const ending = await (this.nodes[index] as NodeProcess).end('SIGTERM')
    if (ending !== 0) throw new Error(`node ${index + 1} exited with ${ending}: ${this.nodes[index]?.output}`)
    const node = this.#start(index, options)
    this.nodes[index] = node
    await node.ready()
    await this.whole()
  }

  /** Resolves when every node sees all members alive and no ring token is under-replicated. */
  async whole(): Promise<void> {
    const agent = new Agent({ connect: { ...this.#tls?.() } })
    const areAllReplicated = async () =>
      (await Promise.all(this.urls.map((url) => isFullyReplicated(url, agent)))).every(Boolean)
    await until(areAllReplicated, 'the fleet is fully replicated', { everyMs: 200 }).finally(() => agent.destroy())
  }

  #start(index: number, { env, ...options }: NodeProcessOptions): NodeProcess {
    return startProcess(this.#t, {
      ...options,
      env: {
        RINGHOLD_NAME: `node-${index + 1}`,
        RINGHOLD_PORT: `${this.#ports[index]}`,
        RINGHOLD_PEER_PORT: `${this.#ports[size + index]}`,
        RINGHOLD_SEEDS: this.peerUrls.filter((_, other) => other !== index).join(),
        ...env,
      },
    })
  }
}

async function isFullyReplicated(url: string, dispatcher: Agent): Promise<boolean> {
  const get = (path: string) => fetch(url + path, { dispatcher })
  if (!(await get('/readyz')).ok) return false
  const { members } = (await (await get('/v1/topology')).json()) as { members: { status: string }[] }
  const { copies } = (await (await get('/v1/stats')).json()) as { copies: Record<string, number> }
  return members.filter(({ status }) => status === 'alive').length === size && copies.underReplicatedTokens === 0
}
