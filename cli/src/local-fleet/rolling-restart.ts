/**
 * Restarts the nodes of a local fleet one at a time:
 *
 *      check the settings ─► [add a spare] ─► for each node: stop, start, wait until replicated ─► [remove the spare]
 *
 * A stopping node hands its entries to the others. If they have no memory for that, or if there is no other node, a
 * temporary spare node provides the memory. No node is stopped while another one has failed, and new settings stay in
 * force only if a node runs with them.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { bytesOf } from '@ringhold/cache-node/internal/settings'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { gatherEvidence } from '../doctor/evidence.ts'
import { unreadinessOf } from '../doctor/readiness.ts'
import { errorCodeOf } from '../exit-code.ts'
import type { NodeStats, RequestOptions } from '../fleet/node-api.ts'
import { viewsOf } from '../fleet/survey.ts'
import { bytesText, secondsText } from '../output/format.ts'
import { askSupervisor } from './control-client.ts'
import { leaveMsOf, nodeFailure, type SettingsChange } from './node-process.ts'
import { needsSpare, overfullNode } from './restart-capacity.ts'
import { refusalStart } from './settings-check.ts'
import type { NodeRecord, StateFolder } from './state-folder.ts'

const spareName = 'restart-spare'
/** The spare takes twice the share of a node, so that even a full node stays below its limit while another is down. */
const spareWeight = 2
/** A node visits all ring tokens for its statistics, so more frequent polls would slow down the rebalancing. */
const pollEveryMs = 150

export interface RollingRestartOptions {
  readonly folder: StateFolder
  readonly requestOptions: RequestOptions
  readonly settings: SettingsChange
  /** Whether the new memory may be smaller than what a node holds. */
  readonly allowsEviction: boolean
  /** How long to wait for full replication after each step. */
  readonly stepMs: number
  /** Ends the restart after the current node. */
  readonly signal: AbortSignal
  readonly onProgress: (message: string) => void
  /** Queries the nodes. Default: `gatherEvidence`. */
  readonly gather?: typeof gatherEvidence
}

export interface RestartResult {
  /** Whether all running nodes were restarted. If not, `reason` says why. */
  readonly complete: boolean
  readonly reason: string | undefined
  readonly restarted: readonly { readonly node: string; readonly memoryBytesMax: number; readonly ms: number }[]
  /** The nodes that were not running. They get the new settings with their next start. */
  readonly skipped: readonly string[]
  readonly usedSpare: boolean
  readonly keysBefore: number
  readonly keysAfter: number
  /** The evictions during the restart, including those that clients caused. */
  readonly evictions: number
}

/** Ends a restart early, in a state in which all nodes are running. */
class Halt extends Error {}

export class RollingRestart {
  readonly #options: RollingRestartOptions
  readonly #restarted: RestartResult['restarted'][number][] = []
  /** The statistics of the running nodes when the fleet was last fully replicated. */
  #stats = new Map<string, NodeStats>()
  #copies = 0
  #keysBefore = 0
  #evictions = 0
  #usesSpare = false
  #isConfigured = false
  /** The node that was last started with the new settings. */
  #started: string | undefined

  constructor(options: RollingRestartOptions) {
    this.#options = options
  }

  /** Rejects with RINGHOLD_BAD_OPTION before any change if the settings are invalid, or with RINGHOLD_NODE_FAILED. */
  async run(): Promise<RestartResult> {
    const { folder } = this.#options
    const nodes = (await askSupervisor(folder, { action: 'status' })).filter(({ name }) => name !== spareName)
    const names = nodes.filter(({ phase }) => phase === 'running' || phase === 'waiting').map(({ name }) => name)
    const unlock = folder.lockRestart()
    let reason: string | undefined
    try {
      await this.#roll(names)
    } catch (error) {
      if (!(error instanceof Halt)) throw error
      reason = error.message
    } finally {
      // Ignore a failure, which would hide why the restart ended. The supervisor has stopped, or is too old to revert.
      await this.#withdrawUnusedSettings().catch(() => undefined)
      unlock()
    }
    return {
      complete: reason === undefined,
      reason,
      restarted: this.#restarted,
      skipped: nodes.map(({ name }) => name).filter((name) => !names.includes(name)),
      usedSpare: this.#usesSpare,
      keysBefore: this.#keysBefore,
      keysAfter: this.#keys,
      evictions: this.#evictions,
    }
  }

  get #keys(): number {
    return [...this.#stats.values()].reduce((sum, { entries }) => sum + entries, 0)
  }

  /** Restores the previous settings, unless a node runs with the new ones, even if it is not yet fully replicated. */
  async #withdrawUnusedSettings(): Promise<void> {
    if (!this.#isConfigured || this.#restarted.length > 0) return
    const { folder } = this.#options
    const nodes = await askSupervisor(folder, { action: 'status' })
    const { phase } = nodes.find(({ name }) => name === this.#started) ?? {}
    if (phase !== 'running' && phase !== 'frozen') await askSupervisor(folder, { action: 'revert' })
  }

  async #roll(names: readonly string[]): Promise<void> {
    const { folder, signal, onProgress } = this.#options
    if (names.length === 0) throw new Halt('no node is running; start one with `ringhold start`')
    await this.#prepare()
    for (const name of names) if (!signal.aborted) await this.#restart(name)
    if (this.#usesSpare) {
      onProgress(`Removing ${spareName} …`)
      const startedAt = performance.now()
      const loss = await this.#stop(spareName)
      await askSupervisor(folder, { action: 'remove', node: spareName })
      await this.#replicated()
      if (loss) throw loss
      this.#checkHandover(spareName, startedAt)
    }
    if (this.#restarted.length < names.length) throw new Halt('the command was interrupted')
  }

  async #prepare(): Promise<void> {
    const { folder, settings, allowsEviction, onProgress } = this.#options
    await this.#replicated()
    this.#keysBefore = this.#keys
    this.#evictions = 0
    const usage = [...this.#stats.values()].filter(({ node }) => node !== spareName)
    const newBytes = bytesOf(settings.memory ?? '')
    const overfull = allowsEviction ? undefined : overfullNode(usage, newBytes)
    // An invalid size is reported first, because --allow-eviction would not help with it.
    await askSupervisor(folder, { action: overfull ? 'check' : 'configure', settings })
    if (overfull) {
      throw new RingholdError('RINGHOLD_BAD_OPTION', {
        detail: `${overfull.node} holds ${bytesText(overfull.bytes)}, which does not fit into ${settings.memory}; choose a larger size, or pass --allow-eviction`,
      })
    }
    this.#isConfigured = true
    // A restart that was killed or timed out may have left its spare behind.
    this.#usesSpare = this.#stats.has(spareName)
    if (this.#usesSpare || !needsSpare(usage, this.#copies, newBytes)) return
    onProgress(`Adding the temporary node ${spareName}, which holds entries while a node is down …`)
    const sizes = usage.flatMap(({ bytes, memoryBytesMax }) => [memoryBytesMax, (spareWeight + 1) * bytes])
    const spare = { memory: String(Math.max(...sizes)), weight: String(spareWeight) }
    await askSupervisor(folder, { action: 'remove', node: spareName })
    await askSupervisor(folder, { action: 'add', name: spareName, settings: spare })
    this.#usesSpare = true
    await this.#replicated(spareName)
  }

  async #restart(node: string): Promise<void> {
    const { folder, onProgress } = this.#options
    if (this.#restarted.length > 0 || this.#usesSpare) await this.#checkAgain()
    const startedAt = performance.now()
    onProgress(`Restarting ${node} …`)
    const loss = await this.#stop(node)
    await askSupervisor(folder, { action: 'start', node })
    this.#started = node
    await this.#replicated(node)
    const { memoryBytesMax } = this.#stats.get(node) as NodeStats
    this.#restarted.push({ node, memoryBytesMax, ms: Math.round(performance.now() - startedAt) })
    if (loss) throw loss
    this.#checkHandover(node, startedAt)
  }

  /** Halts if the other nodes report that a node has taken entries with it since the given time. */
  #checkHandover(name: string, since: number): void {
    const lost = [...this.#stats.values()]
      .flatMap(({ copies }) => copies.incompleteHandovers)
      .filter(({ node, agoMs }) => node === name && agoMs <= performance.now() - since)
      .reduce((sum, { entries }) => sum + entries, 0)
    if (lost > 0) throw new Halt(`the handover of ${name} was incomplete, and lost about ${lost} entries; see its log`)
  }

  /** Halts if a node could no longer start, because one of its files has changed since the restart began. */
  async #checkAgain(): Promise<void> {
    try {
      await askSupervisor(this.#options.folder, { action: 'check', settings: {} })
    } catch (error) {
      const detail = error instanceof RingholdError ? error.facts.detail : undefined
      throw detail?.startsWith(refusalStart) ? new Halt(detail.slice(refusalStart.length)) : error
    }
  }

  /** Stops a node gracefully. Returns a reason to halt if it had too little time to hand over its only copies. */
  async #stop(node: string): Promise<Halt | undefined> {
    const { folder } = this.#options
    const variables = await askSupervisor(folder, { action: 'variables' })
    const startedAt = performance.now()
    await askSupervisor(folder, { action: 'kill', node, signal: 'SIGTERM' })
    // The node's next process counts its evictions from 0.
    this.#stats.set(node, { ...(this.#stats.get(node) as NodeStats), evictions: 0 })
    if (this.#copies > 1 || performance.now() - startedAt < leaveMsOf(variables)) return undefined
    return new Halt(
      `${node} used up RINGHOLD_LEAVE_TIMEOUT_MS, so with RINGHOLD_COPIES=1 some of its entries may be lost`,
    )
  }

  /**
   * Waits until every running node is ready and has all of its copies. `started` names a node that must be running.
   * Its readiness alone would not cover the state before the first restart, the spare's leave, or the others' strays.
   */
  async #replicated(started?: string): Promise<void> {
    const { stepMs } = this.#options
    const endAt = performance.now() + stepMs
    for (;;) {
      const obstacle = await this.#poll(started)
      if (obstacle === undefined) return
      if (performance.now() >= endAt)
        throw new Halt(`the fleet was not fully replicated after ${secondsText(stepMs)} (--timeout): ${obstacle}`)
      await sleep(pollEveryMs)
    }
  }

  /** Returns why the fleet is not fully replicated, or records its statistics if it is. */
  async #poll(started: string | undefined): Promise<string | undefined> {
    const { folder, requestOptions, gather = gatherEvidence } = this.#options
    const nodes = await askSupervisor(folder, { action: 'status' })
    const failed = nodes.find(({ name, phase }) => phase === 'failed' && (name !== spareName || this.#usesSpare))
    if (failed) throw failureOf(failed)
    const expected = nodes.filter(({ name, phase }) => name === started || phase === 'running' || phase === 'waiting')
    const urls = expected.map(({ url }) => url)
    const evidence = await gather(urls, requestOptions).catch((error: unknown) => {
      if (errorCodeOf(error) !== 'RINGHOLD_NO_NODES') throw error
    })
    if (!evidence) return 'no node responded'
    const obstacle = unreadinessOf(evidence, expected.length)
    if (obstacle !== undefined) return obstacle
    // Entries that a node no longer owns still take the memory that the next step needs.
    const busy = expected.find(({ name }) => evidence.stats.get(name)?.copies.entries.strays !== 0)
    if (busy) return `${busy.name} is still rebalancing`
    const stats = new Map(evidence.stats)
    for (const [name, { evictions }] of stats)
      this.#evictions += Math.max(0, evictions - (this.#stats.get(name)?.evictions ?? 0))
    this.#stats = stats
    this.#copies = viewsOf(evidence.survey)[0]?.copies ?? 1
    return undefined
  }
}

function failureOf(node: NodeRecord): RingholdError {
  return new RingholdError('RINGHOLD_NODE_FAILED', {
    ...nodeFailure(node).facts,
    advice: `The restart stops no other node while one has failed. Remove the cause and run \`ringhold start ${node.name}\`, or leave the node out with \`ringhold stop ${node.name}\`. Then restart again.`,
  })
}
