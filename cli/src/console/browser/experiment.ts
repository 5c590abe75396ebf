/**
 * Runs the steps of the failover experiment, and logs what they really did. After each step it waits until the fleet has
 * recovered, and counts its keys. It belongs to the page, so it goes on while another view is shown.
 */
import { countText, plural, secondsText } from '../../output/format.ts'
import type { FleetSnapshot } from '../fleet-snapshot.ts'
import { failWith } from './actions.ts'
import { cachePath, type Live, type Problem, RequestError } from './live.ts'
import { metricSumOf } from './sums.ts'

/** The experiment has a cache of its own, so that it neither overwrites nor counts the user's keys. */
export const experimentCache = 'ringhold-experiment'
export const keysToWrite = 5_000

const keysAtOnce = 500
const linesMax = 30
/** The name of the log in the tab's session storage, where it outlasts a reload. */
const logName = 'ringhold-experiment-log'
/** Timeout for counting the keys, which waits for every node. */
const countMsMax = 3_000

export interface LogLine {
  readonly id: number
  readonly at: number
  readonly text: string
}

/** The reply of the supervisor. `changed` is false if the node was in the requested state already. */
interface Change {
  readonly node: { readonly name: string }
  readonly changed: boolean
}

/** The result of one command in a batch. It has the fields of a problem if its status is 400 or above. */
type Outcome = Problem & { readonly status: number }

interface Step {
  readonly since: number
}

export class Experiment {
  /** The log, newest line first. */
  lines: readonly LogLine[] = JSON.parse(sessionStorage.getItem(logName) ?? '[]')
  readonly #live: Live
  /** The nodes whose start or end the fleet has not noticed yet, by name. */
  readonly #awaited = new Map<string, Step & { readonly isStart: boolean }>()
  /** The latest step, until the keys have been counted after it. */
  #uncounted: Step | undefined
  /** The number of the experiment's keys at the latest count. Undefined if writes since then could hide a loss. */
  #keys: number | undefined
  #isCounting = false
  #isWriting = false

  constructor(live: Live) {
    this.#live = live
  }

  log(text: string): void {
    this.lines = [{ id: (this.lines[0]?.id ?? 0) + 1, at: Date.now(), text }, ...this.lines].slice(0, linesMax)
    sessionStorage.setItem(logName, JSON.stringify(this.lines))
  }

  async write(): Promise<void> {
    this.log(`Writing ${plural(keysToWrite, 'key')} …`)
    this.#keys = undefined
    this.#isWriting = true
    await this.#writeKeys().finally(() => {
      this.#isWriting = false
    })
  }

  async #writeKeys(): Promise<void> {
    const since = performance.now()
    let stored = 0
    let refusal: Problem | undefined
    for (let first = 1; first <= keysToWrite; first += keysAtOnce) {
      const commands = Array.from({ length: keysAtOnce }, (_, at) => {
        const key = `key:${first + at}`
        return { type: 'set', key, value: `This is the value of ${key}.` }
      })
      const send = () =>
        this.#live.ask<{ outcomes: Outcome[] }>('POST', cachePath(experimentCache, 'batch'), { commands })
      const { outcomes } = await send()
        // The node that had the batch may have been killed. Writing the same values through another one is harmless.
        .catch((error: RequestError) => (error.code === 'RINGHOLD_CONNECTION_LOST' ? send() : Promise.reject(error)))
        .catch(failWith(`Writing stopped after ${plural(stored, 'key')}.`))
      stored += outcomes.filter(({ status }) => status < 400).length
      refusal ??= outcomes.find(({ status }) => status >= 400)
    }
    const failed = refusal
      ? ` ${plural(keysToWrite - stored, 'write')} failed. ${new RequestError(refusal).message}`
      : ''
    this.log(`Stored ${plural(stored, 'key')} in ${elapsedText({ since })}.${failed}`)
  }

  async kill(node: string): Promise<void> {
    const { changed } = await this.#step({ action: 'kill', node, signal: 'SIGKILL' }, `${node} was not killed.`)
    this.log(changed ? `Killed ${node} with SIGKILL.` : `${node} was already stopped.`)
  }

  /** Starts a node that is down, or a new one. */
  async start(name?: string): Promise<void> {
    const request = name === undefined ? { action: 'add' } : { action: 'start', node: name }
    const { node, changed } = await this.#step(request, `${name ?? 'The new node'} was not started.`)
    this.log(changed ? `Started ${node.name}.` : `${node.name} was already running.`)
  }

  /** Logs what the fleet's latest state says about the steps so far. */
  update(): void {
    const { picture, processes } = this.#live
    if (this.#uncounted === undefined || processes.length === 0) return
    for (const [name, step] of this.#awaited) {
      const status = picture?.nodes.find((node) => node.name === name)?.status
      const hasFailed = processes.some((each) => each.name === name && each.phase === 'failed')
      if (step.isStart && status === 'alive') this.log(`${name} joined the fleet after ${elapsedText(step)}.`)
      else if (step.isStart && hasFailed) this.log(`${name} failed to start. The terminal of the fleet says why.`)
      else if (!step.isStart && status === 'dead')
        this.log(`The fleet detected that ${name} is down after ${elapsedText(step)}.`)
      else if (step.isStart || status !== undefined || picture === undefined) continue
      this.#awaited.delete(name)
    }
    const isStarting = [...this.#awaited.values()].some(({ isStart }) => isStart)
    if (this.#live.loss?.areAllDown && !isStarting) this.#finish(`All nodes are down. ${lossText(this.#keys, 0)}`, 0)
    else if (picture && this.#awaited.size === 0 && hasRecovered(picture))
      void this.#countAfter(this.#uncounted, picture)
  }

  async #step(request: { action: string; node?: string; signal?: string }, failure: string): Promise<Change> {
    if (this.#uncounted === undefined)
      this.#keys = this.#live.picture && !this.#isWriting ? await this.#count().catch(() => undefined) : undefined
    const since = performance.now()
    const change = await this.#live.ask<Change>('POST', '/supervisor', request).catch(failWith(failure))
    if (!change.changed) return change
    this.#uncounted = { since }
    this.#awaited.set(change.node.name, { since, isStart: request.action !== 'kill' })
    return change
  }

  async #countAfter(step: Step, picture: FleetSnapshot): Promise<void> {
    if (this.#isCounting || this.#isWriting) return
    const recovery = `The fleet settled after ${elapsedText(step)}, ${copiesText(picture)}.`
    this.#isCounting = true
    const keys = await this.#count().catch((error: RequestError) => error)
    this.#isCounting = false
    if (step !== this.#uncounted) return
    if (typeof keys === 'number') this.#finish(`${recovery} ${lossText(this.#keys, keys)}`, keys)
    else if (keys.code === 'RINGHOLD_FORBIDDEN') this.#finish(`${recovery} The keys were not counted. ${keys.message}`)
  }

  #finish(text: string, keys?: number): void {
    this.log(text)
    this.#keys = keys
    this.#uncounted = undefined
    this.#awaited.clear()
  }

  async #count(): Promise<number> {
    const path = cachePath(experimentCache, 'count')
    return (await this.#live.ask<{ count: number }>('GET', path, undefined, AbortSignal.timeout(countMsMax))).count
  }
}

function hasRecovered({ nodes, ring }: FleetSnapshot): boolean {
  const isSettled = nodes.every(({ status, figures }) =>
    status === 'alive' ? figures : ['dead', 'left'].includes(status),
  )
  return isSettled && ring !== undefined && metricSumOf(nodes, ({ missing, moving }) => missing + moving) === 0
}

function copiesText({ nodes, copies }: FleetSnapshot): string {
  const places = Math.min(copies, nodes.filter(({ status }) => status === 'alive').length)
  if (places < 2) return 'but no key has a replica'
  const lacksCopies = metricSumOf(nodes, ({ underReplicatedEntries }) => underReplicatedEntries) > 0
  return lacksCopies ? 'but some keys lack a copy' : `with ${places} copies of every key`
}

/** Compares the keys after a step with those before it, and with all that the experiment writes. */
function lossText(before: number | undefined, after: number): string {
  const all = `of the experiment's ${plural(keysToWrite, 'key')}`
  if (after === 0) return before ? `All ${all} were lost.` : 'The experiment has no keys.'
  const missing = keysToWrite - after
  if (missing <= 0) return before === after ? `None ${all} was lost.` : `The experiment has ${plural(after, 'key')}.`
  if (before === keysToWrite) return `${countText(missing)} ${all} ${missing === 1 ? 'was' : 'were'} lost.`
  const step =
    before === undefined ? '' : ` This step lost ${before > after ? countText(before - after) : 'none'} of them.`
  return `${countText(missing)} ${all} ${missing === 1 ? 'is' : 'are'} missing.${step}`
}

function elapsedText({ since }: Step): string {
  return secondsText(performance.now() - since)
}
