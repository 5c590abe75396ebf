/**
 * One run of the soak test, after the fleet has been filled:
 *
 *     warm |  restart, kill, restart  |  undisturbed  | restart | read everything | idle restarts | read everything
 *          |<------- half of the duration each ------>|
 *          |<------------------- under load ------------------->|
 *
 * A restart resets a node's RSS, so the second half has none and shows whether memory grows. In a long run, that half
 * waits until the restarted nodes are warm. The first node runs for the whole duration, which exposes faults that need
 * a long uptime.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { allocatorEnv } from '@ringhold/cache-node/internal/settings'
import { Ringhold } from '@ringhold/sdk'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import { Fleet } from '../fleet.ts'
import { type Listener, type Published, type Publishing, publishNumbers, sdkListener } from '../numbered-messages.ts'
import { type WaitSample, WaitSampler } from './cpu-waits.ts'
import { Findings } from './findings.ts'
import { type Collected, type GrowthOptions, type Peaks, steadyPeriodOf, youngestIndex } from './memory.ts'
import { nodeSizeOf, type SizeOptions } from './node-sizes.ts'
import { Pacer } from './pacer.ts'
import { probeUrl } from './probe-bundle.ts'
import { collect, lastReportIn, withoutReports } from './probe-reports.ts'
import { coresOf, Resources } from './resources.ts'
import { type Relief, Restarts } from './restarts.ts'
import { valueBytesMax } from './values.ts'
import { cacheSettings, Workload, type WorkloadOptions } from './workload.ts'

export interface SoakOptions extends WorkloadOptions, SizeOptions, GrowthOptions {}

export interface SoakResult {
  readonly findings: Findings
  /** Why the run ended early; undefined if it was completed. */
  abortedBy: string | undefined
  crashes: number
  /** What the nodes still had borrowed when their clients had gone. */
  leaks: string[]
  /** Number of keys, tags or calls completed under load, by activity name. `loadMs` is the duration of the load. */
  completed: ReadonlyMap<string, number>
  loadMs: number
  /** Number of keys that went through the Redis port under load. */
  redisKeys: number
  evictions: number
  /** The number of published messages, and of those that a subscriber got twice, out of order, or lost without a gap. */
  messages: { readonly published: number; readonly wrong: number }
  readonly restartsMs: { readonly loaded: number[]; readonly idle: number[]; readonly killed: number[] }
  /** The peaks of each process. */
  readonly peaks: Peaks[]
  /** Each node's memory after forced collections, and its mean CPU use, in the second half, which has no restarts. */
  steady: { readonly collected: readonly Collected[]; readonly cores: number }[]
  cpuWaits: readonly WaitSample[]
  /** The end of each process's log. */
  logs: string[]
}

const nodeCount = 3
const messagesPerSecond = 200
const warmUpMs = 15_000
const warmUpShare = 0.3
const progressEveryMs = 15_000
const crashPollMs = 250
/** The forced collections in the second half. They are few, so that they do not hide a peak of garbage. */
const collectionCount = 24
const logLinesMax = 12
const nodeEnv = {
  ...allocatorEnv,
  RINGHOLD_CACHES: JSON.stringify(cacheSettings),
}

export class SoakRun {
  readonly #options: SoakOptions
  readonly #fleet: Fleet
  readonly #log: (line: string) => void
  readonly #restarts: Restarts
  readonly #resources: Resources
  readonly #waits: WaitSampler
  readonly #clients: Ringhold[] = []
  readonly #ended = new AbortController()
  readonly #result: SoakResult = {
    findings: new Findings(),
    abortedBy: undefined,
    crashes: 0,
    leaks: [],
    completed: new Map(),
    loadMs: 0,
    redisKeys: 0,
    evictions: 0,
    messages: { published: 0, wrong: 0 },
    restartsMs: { loaded: [], idle: [], killed: [] },
    peaks: [],
    steady: [],
    cpuWaits: [],
    logs: [],
  }
  readonly #relief: Relief = {
    offer: (sinceMs) => {
      if (this.#load?.pacer.isPaused !== false || !this.#waits.isStarvedSince(sinceMs)) return
      this.#load.pacer.isPaused = true
      this.#log('the nodes are short of CPU, so the load pauses until all copies are restored')
    },
    end: () => {
      if (this.#load !== undefined) this.#load.pacer.isPaused = false
    },
  }
  #publishing: Publishing | undefined
  #load: { readonly pacer: Pacer; readonly beganMs: number } | undefined

  /**
   * Runs the soak test, and always stops the nodes afterwards. The run ends early if a node crashes or the
   * `interruption` signal aborts.
   */
  static async run(options: SoakOptions, log: (line: string) => void, interruption: AbortSignal): Promise<SoakResult> {
    const respPorts = await freePorts(nodeCount)
    const envOf = (index: number) => ({
      ...nodeEnv,
      RINGHOLD_RESP_PORT: String(respPorts[index]),
      RINGHOLD_MEMORY: String(nodeSizeOf(options, index).bytes),
      RINGHOLD_WEIGHT: String(nodeSizeOf(options, index).weight),
    })
    const fleet = await Fleet.start({ size: nodeCount, spare: 0, envOf, preload: [await probeUrl()] })
    const run = new SoakRun(options, fleet, new Restarts(fleet, respPorts), log)
    try {
      await Promise.race([run.#play(), run.#watch(interruption)])
    } catch (error) {
      const { message, cause } = error as Error
      run.#result.abortedBy = cause instanceof Error ? `${message}: ${cause.message}` : message
    }
    return run.#finish()
  }

  private constructor(options: SoakOptions, fleet: Fleet, restarts: Restarts, log: (line: string) => void) {
    this.#options = options
    this.#fleet = fleet
    this.#log = (line) => log(`${(performance.now() / 1000).toFixed(1).padStart(7)} s  ${line}`)
    this.#restarts = restarts
    this.#resources = new Resources(() => fleet.running)
    this.#waits = new WaitSampler(() => fleet.pids)
  }

  async #play(): Promise<void> {
    const { findings, restartsMs } = this.#result
    const plain = [await this.#connect(), await this.#connect()]
    const viaNode = this.#restarts.viaNode.bind(this.#restarts)
    const nextRedisNode = this.#restarts.nextRedisNode.bind(this.#restarts)
    const clients = { plain, near: await this.#connect(), viaNode, nextRedisNode }
    const workload = new Workload(this.#options, clients, findings)
    await workload.fill()
    await this.#warmUp(workload)
    const listeners = await Promise.all([...plain, clients.near].map((client) => sdkListener('SDK', client)))
    this.#publishing = publishNumbers(plain, messagesPerSecond * this.#options.load)
    this.#log('the fleet is filled and warm, and the load begins')
    const beganMs = performance.now()
    findings.redisKeys = 0
    this.#load = { pacer: new Pacer(workload.activities()), beganMs }
    const { durationMs } = this.#options
    const reach = (share: number): Promise<void> => this.#pause(beganMs + share * durationMs - performance.now())

    await reach(0.1)
    restartsMs.loaded.push(await this.#restart(1, 'SIGTERM'))
    await reach(0.22)
    findings.isNodeKilled = true
    const killedAtMs = performance.now()
    restartsMs.killed.push(await this.#restart(2, 'SIGKILL'))
    findings.isNodeKilled = false
    const recoveredAtMs = performance.now()
    await reach(0.34)
    restartsMs.loaded.push(await this.#restart(youngestIndex, 'SIGTERM'))
    const { fromMs, toMs } = steadyPeriodOf(this.#options, performance.now() - beganMs)
    await reach(fromMs / durationMs)
    await this.#measureSteadyPeriod(toMs - fromMs)
    // A slow machine may need longer than the duration to fill the memory.
    const countEvictions = async () => (await this.#fleet.reports()).reduce((sum, { evictions }) => sum + evictions, 0)
    this.#result.evictions = await until(countEvictions, 'the nodes evict', { everyMs: 1_000 }).catch(() => 0)
    this.#ended.signal.throwIfAborted()
    restartsMs.loaded.push(await this.#restart(0, 'SIGTERM'))

    await this.#stopLoad()
    const published = await this.#publishing.stop()
    // A message that is in flight to a node when that is killed has an unknown outcome.
    for (const { error, atMs } of published.flatMap(({ failure }) => failure ?? []))
      if (atMs < killedAtMs || atMs > recoveredAtMs)
        findings.addFailure(`publish (${(atMs / 1000).toFixed(0)} s)`, error)
    await this.#checkMessages(listeners, published)
    this.#log('the load has ended')
    await workload.verify()
    workload.disconnect()
    this.#result.leaks = await this.#fleet.leaks()
    for (const index of this.#fleet.nodes.keys()) restartsMs.idle.push(await this.#restart(index, 'SIGTERM'))
    await workload.verify()
  }

  async #measureSteadyPeriod(periodMs: number): Promise<void> {
    const beganMs = performance.now()
    const series = this.#fleet.running.map((node) => ({ node, collected: [] as Collected[] }))
    for (let round = 0; round < collectionCount; round++) {
      await this.#pause(beganMs + (periodMs * round) / (collectionCount - 1) - performance.now())
      for (const { node, collected } of series) collected.push(await collect(node))
    }
    this.#result.steady = series.map(({ node, collected }) => {
      const mebibytes = (field: keyof Collected) =>
        collected.map((each) => (each[field] / 2 ** 20).toFixed(1)).join(' ')
      this.#log(`${node.name} after each collection, MiB: RSS ${mebibytes('rssBytes')}; live ${mebibytes('liveBytes')}`)
      return { collected, cores: coresOf(this.#resources.between(node, beganMs)) }
    })
  }

  async #checkMessages(listeners: readonly Listener[], published: readonly Published[]): Promise<void> {
    const countWrong = (): number => {
      const seen = new Set(listeners.flatMap(({ payloads }) => payloads))
      const verdicts = listeners.map((listener) => listener.verdict(published, seen))
      return verdicts.reduce((sum, { misordered, silent }) => sum + misordered + silent, 0)
    }
    await until(() => countWrong() === 0, 'the last messages have arrived', { everyMs: 500 }).catch(() => undefined)
    this.#result.messages = { published: published.length, wrong: countWrong() }
  }

  /** New processes are several times slower until V8 has compiled their code, so the load begins at a lower rate. */
  async #warmUp(workload: Workload): Promise<void> {
    const pacer = new Pacer(workload.activities().map((each) => ({ ...each, perSecond: each.perSecond * warmUpShare })))
    await this.#pause(warmUpMs).finally(() => pacer.stop())
    this.#ended.signal.throwIfAborted()
  }

  async #restart(index: number, signal: 'SIGTERM' | 'SIGKILL'): Promise<number> {
    const { name, ended } = this.#fleet.node(index)
    void ended.then(() => this.#log(`${name} has exited`))
    this.#log(`stopping ${name} with ${signal}`)
    const ms = await this.#restarts.restart(index, signal, this.#ended.signal, this.#relief)
    this.#log(`${name} is back, and all copies are restored, after ${(ms / 1000).toFixed(1)} s`)
    return ms
  }

  async #connect(): Promise<Ringhold> {
    const { timeoutMs } = this.#options
    const nodes = this.#fleet.urls
    // Busy-waiting for replies (`awakeUs`) would take CPU time from the nodes.
    const client = await Ringhold.connect({ nodes, timeoutMs, awakeUs: 0, connectTimeoutMs: timeoutMs, valueBytesMax })
    const { findings } = this.#result
    // `getOrSet` does not reject when a cache call fails. It emits an 'error' event instead. It also emits one when it
    // rightly declines to store a value because the key's coordinator changed during the load.
    client.on('error', (error) => {
      if (error.code === 'RINGHOLD_LOAD_NOT_STORED') findings.unstoredLoads++
      else findings.addFailure('error event', error)
    })
    this.#clients.push(client)
    return client
  }

  /** Prints progress, and rejects when a node crashes or the run is interrupted. */
  async #watch(interruption: AbortSignal): Promise<never> {
    let last = { atMs: performance.now(), completed: new Map<string, number>(), cpu: process.cpuUsage() }
    for (;;) {
      await this.#pause(crashPollMs)
      if (interruption.aborted) throw new Error('the run was interrupted')
      if (this.#fleet.unexpectedExits.length > 0) throw new Error('a node crashed')
      const elapsedMs = performance.now() - last.atMs
      if (elapsedMs < progressEveryMs) continue
      const completed = new Map(this.#load?.pacer.completed)
      const rates = ['deletes', 'tags', 'writes', 'reads'].map((name) => {
        const count = Math.max(0, (completed.get(name) ?? 0) - (last.completed.get(name) ?? 0))
        return `${Math.round((count * 1000) / elapsedMs)} ${name}/s`
      })
      const samples = this.#fleet.running.map((node) => this.#resources.between(node, last.atMs))
      const rss = samples.map((each) => each.at(-1)?.rssMiB.toFixed(0) ?? '-').join('/')
      const peaks = samples.map((each) => each.at(-1)?.peakMiB.toFixed(0) ?? '-').join('/')
      const cores = samples.map((each) => (each.length > 1 ? coresOf(each).toFixed(2) : '-')).join('/')
      const { user, system } = process.cpuUsage(last.cpu)
      const ownCores = ((user + system) / 1000 / elapsedMs).toFixed(2)
      const { wrong, counts } = this.#result.findings
      this.#log(
        `${rates.join(', ')}; RSS ${rss} MiB, peak ${peaks}; cores ${cores}, clients ${ownCores}` +
          `; ${counts.failed} failed, ${wrong} wrong, ${counts.lost} lost`,
      )
      last = { atMs: performance.now(), completed, cpu: process.cpuUsage() }
    }
  }

  #pause(ms: number): Promise<void> {
    return pause(Math.max(0, ms), undefined, { signal: this.#ended.signal })
  }

  async #stopLoad(): Promise<void> {
    if (this.#load === undefined) return
    const { pacer, beganMs } = this.#load
    this.#load = undefined
    this.#result.completed = new Map(pacer.completed)
    this.#result.loadMs = performance.now() - beganMs
    this.#result.redisKeys = this.#result.findings.redisKeys
    await pacer.stop()
  }

  async #finish(): Promise<SoakResult> {
    const result = this.#result
    this.#ended.abort()
    this.#resources.stop()
    this.#waits.stop()
    // A strict run has an idle machine, so it excuses nothing.
    if (!this.#options.isStrict) result.cpuWaits = this.#waits.samples
    result.crashes = this.#fleet.unexpectedExits.length
    result.findings.close()
    const stopped = Promise.all([this.#stopLoad(), this.#publishing?.stop()])
    for (const client of this.#clients) client.destroy()
    await this.#fleet.end()
    await stopped
    for (const node of this.#fleet.processes) {
      const report = lastReportIn(node.stderr)
      const peakMiB = this.#resources.samples.get(node)?.at(-1)?.peakMiB
      result.peaks.push({
        index: this.#fleet.nodes.findIndex((each) => each?.name === node.name),
        rssBytes: peakMiB === undefined ? undefined : peakMiB * 2 ** 20,
        // A node that has never reported fails the run, because its peaks are 0.
        accountBytes: report?.peakBytes ?? { input: 0, output: 0, replication: 0, retained: 0 },
        connections: report?.peakConnections ?? 0,
      })
    }
    for (const { name, child, output: rawOutput, endedByItself } of this.#fleet.processes) {
      const output = withoutReports(rawOutput)
      const lines = output.trimEnd().split('\n')
      const shown = endedByItself ? lines.slice(-4 * logLinesMax) : lines.slice(-logLinesMax)
      const title = `${name}, process ${child.pid}${endedByItself ? ', crashed' : ''}:`
      if (output !== '' || endedByItself) result.logs.push([title, ...shown.map(shortened)].join('\n    '))
    }
    return result
  }
}

/**
 * Shortens a log line and converts its timestamp to seconds since this process started. Violation reports use the same
 * time base.
 */
function shortened(line: string): string {
  const relative = (time: string): string => {
    const epochMs = time.startsWith('"') ? Date.parse(JSON.parse(time)) : Number(time)
    return `"time":"${((epochMs - performance.timeOrigin) / 1000).toFixed(3)} s"`
  }
  return line.replace(/"time":(\d+|"[^"\\]*")/, (_, time) => relative(time)).slice(0, 400)
}
