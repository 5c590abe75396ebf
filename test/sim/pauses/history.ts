/**
 * Draws a history in which some machines are paused for over five minutes while the others keep serving. A node must
 * drop its entries after each pause, before a serving node has it on its ring for a second, and not again afterwards.
 * No serving node may drop its entries.
 *
 * A partition that overlaps a pause can mislead the sides (see docs/internals/faults.md). Such a history requires only
 * that the fleet merges, and that every paused node drops its entries.
 */
import { type SimFleet, type SimProcess, urlOf } from '../fleet.ts'
import { runningFleet } from '../scenario.ts'

const clocks = ['monotonic', 'uptime', 'wall clock', 'wall clock', 'nothing', 'nothing'] as const
const stallMs = 3_000

/** What a history has besides its first pause. Each kind draws its own events, so a new kind changes no stored seed. */
export const historyKinds = ['one pause', 'repeated pauses', 'clock step', 'short partition', 'long partition'] as const

export type HistoryKind = (typeof historyKinds)[number]

/** The time from the end of a node's pause to the start of its next one. */
interface Waking {
  readonly node: SimProcess
  readonly from: number
  until: number
  /** When a serving node first had the node on its ring again. */
  returnedAt: number | undefined
}

export class PauseHistory {
  /** The events so far, for a failure message. */
  readonly events: string[] = []
  readonly fleet: SimFleet
  readonly #kind: HistoryKind
  readonly #unusedNames = [...'abcdefghijkl']
  readonly #paused: SimProcess[]
  readonly #wakings: Waking[] = []
  /** The machines that have no network. They reach each other if they share a host. */
  readonly #offline = new Set<SimProcess>()
  readonly #sharesHost: boolean
  /** The nodes on one side of the partition, which lasts until `#healsAt`. */
  #cutOff: SimProcess[] = []
  #healsAt = 0

  constructor(seed: number, kind: HistoryKind = 'one pause') {
    const servingMin = kind.endsWith('partition') ? 2 : 1
    const names = [...'bdfhjl'].slice(0, Math.max(servingMin + 1, 2 + (seed % 5)))
    this.#kind = kind
    this.#unusedNames = this.#unusedNames.filter((name) => !names.includes(name))
    this.fleet = runningFleet(names, { seed, seeds: names, wire: false })
    const { up } = this.fleet
    const count = Math.floor(this.fleet.draw([1, up.length + 1 - servingMin]))
    this.#paused = Array.from({ length: count }, () => this.#take(up))
    this.#sharesHost = this.#take([true, false])
    this.#note(`${names.join('')} run${this.#sharesHost ? ', and the paused nodes share a host' : ''}`)
    this.fleet.onView = (observer) => this.#noteReturns(observer)
    this.fleet.onDrop = (node) => this.#dropped(node)
  }

  /** Runs the history, and returns the rules that it has broken. */
  run(): string[] {
    const { fleet } = this
    if (this.#take([true, false])) this.#loseMember()
    let nodes = this.#paused
    let lateMs = this.#pause(nodes)
    for (let left = this.#kind === 'repeated pauses' ? this.#take([1, 1, 2]) : 0; left > 0; left--) {
      const first = this.#take([...nodes])
      const again = nodes.filter((node) => node === first || fleet.random() < 0.7)
      this.#resumeAll(nodes, lateMs)
      fleet.run(fleet.draw([0, this.#take([2_000, 20_000, 55_000, 120_000])]))
      nodes = again
      lateMs = this.#pause(nodes)
    }
    if (this.#kind === 'short partition') this.#partition(fleet.draw([0, 30_000]), fleet.draw([3_000, 120_000]))
    this.#resumeAll(nodes, lateMs)
    fleet.run(Math.max(0, this.#healsAt - fleet.now) + 75_000)
    return this.#breaches()
  }

  /** Pauses the nodes for over five minutes. Returns for how long their network may stay away after they resume. */
  #pause(nodes: readonly SimProcess[]): number {
    const { fleet } = this
    const clock = this.#take([...clocks, undefined, undefined])
    const gapMs = this.#take([0, 0, 0, 3_000, 30_000, 300_000])
    for (const node of nodes) {
      const shownBy = clock ?? this.#take([...clocks])
      for (const waking of this.#wakings) if (waking.node === node) waking.until = Math.min(waking.until, fleet.now)
      if (shownBy === 'monotonic') node.freeze()
      else node.suspend(shownBy)
      this.#note(`${node.name} pauses (${shownBy})`)
      fleet.run(fleet.draw([0, gapMs]))
    }
    const lateMs = this.#take([0, 0, 10_000, 60_000, 120_000, 240_000])
    fleet.run(this.#take([0, 2_000]))
    if (lateMs > 0) for (const node of nodes) this.#setOnline(node, false)
    fleet.run(30_000)
    this.#changeFleet()
    const leftMs = fleet.draw([290_000, this.#take([300_000, 700_000])])
    if (this.#kind === 'long partition') this.#partition(fleet.draw([0, leftMs]), fleet.draw([320_000, 450_000]))
    fleet.run(leftMs)
    return lateMs
  }

  /** Resumes the nodes, and runs until their network has returned. */
  #resumeAll(nodes: readonly SimProcess[], lateMs: number): void {
    const { fleet } = this
    const spreadMs = this.#take([0, 10_000, 40_000])
    const sharedLateMs = this.#take([fleet.draw([0, lateMs]), undefined])
    for (const node of nodes) {
      const resumeMs = fleet.draw([0, spreadMs])
      fleet.schedule.after(resumeMs, () => this.#resume(node))
      fleet.schedule.after(resumeMs + (sharedLateMs ?? fleet.draw([0, lateMs])), () => this.#setOnline(node, true))
    }
    // A stall that begins when the last node resumes must have ended too.
    const stallsMs = lateMs > 0 && this.#kind === 'repeated pauses' ? stallMs : 0
    fleet.run(spreadMs + (sharedLateMs ?? lateMs) + stallsMs)
  }

  #noteReturns(observer: SimProcess): void {
    if (this.#paused.includes(observer)) return
    for (const waking of this.#wakings) {
      const { node, until } = waking
      if (until > this.fleet.now && observer.status(node.name) === 'alive' && node.condition === 'up')
        if (!this.#offline.has(node)) waking.returnedAt ??= this.fleet.now
    }
  }

  #dropped(node: SimProcess): void {
    const { fleet } = this
    this.#note(`${node.name} drops its entries`)
    if (this.#kind !== 'clock step') return
    const stepMs = this.#take([5_000, 400_000, 3_600_000])
    fleet.schedule.after(fleet.draw([0, this.#take([1_000, 10_000, 60_000])]), () => {
      node.setClock(stepMs)
      this.#note(`the clock of ${node.name} steps forward by ${stepMs / 1_000} s`)
    })
  }

  #breaches(): string[] {
    const { fleet } = this
    const breaches = fleet.agreed(fleet.up.map(({ name }) => name)) ? [] : ['the fleet does not merge']
    const isExact = !this.#kind.endsWith('partition')
    for (const node of isExact ? fleet.processes : [])
      if (!this.#paused.includes(node) && node.happened('drop-entries').length > 0)
        breaches.push(`${node.name} kept serving, but drops its entries`)
    for (const { node, from, until, returnedAt = fleet.now } of this.#wakings) {
      const droppedAt = node.happened('drop-entries').findLast((at) => at >= from && at <= until)
      const dueAt = returnedAt + 1_000
      // A node that is paused again before it has returned owes only one drop for both pauses.
      if (until < Math.min(dueAt, fleet.now)) continue
      if (droppedAt === undefined) breaches.push(`${node.name} keeps its entries`)
      else if (isExact && droppedAt > dueAt) breaches.push(`${node.name} drops its entries after it has returned`)
    }
    return breaches
  }

  /** Schedules a partition between the serving nodes. Each paused node is on one of the two sides. */
  #partition(afterMs: number, forMs: number): void {
    const { fleet } = this
    const serving = fleet.up
    const inside = this.#take(serving)
    // One serving node is certain to be on the other side.
    this.#take(serving)
    const cutOff = [inside, ...[...serving, ...this.#paused].filter(() => fleet.random() < 0.5)]
    this.#healsAt = fleet.now + afterMs + forMs
    fleet.schedule.after(afterMs, () => {
      this.#cutOff = cutOff
      this.#note(`a partition cuts off ${cutOff.map(({ name }) => name).join('')}`)
      this.#cutLinks()
    })
    fleet.schedule.at(this.#healsAt, () => {
      this.#note('the partition heals')
      this.#cutLinks()
    })
  }

  /** Resumes a machine. Some stall once more soon afterwards, while their memory is paged in. */
  #resume(node: SimProcess): void {
    const { schedule, now } = this.fleet
    this.#wakings.push({ node, from: now, until: Number.POSITIVE_INFINITY, returnedAt: undefined })
    this.#note(`${node.name} resumes`)
    node.resume()
    node.thaw()
    if (!this.#offline.has(node) || this.fleet.random() > 0.2) return
    this.#note(`${node.name} stalls`)
    node.freeze()
    schedule.after(stallMs, () => node.thaw())
  }

  #loseMember(): void {
    const lost = this.#start(this.#take(this.#unusedNames))
    lost.kill()
    this.#note(`${lost.name} dies`)
    this.fleet.run(this.fleet.draw([0, 400_000]))
  }

  #changeFleet(): void {
    const change = this.#take(['none', 'none', 'none', 'join', 'restart'])
    if (change === 'join') this.#start(this.#take(this.#unusedNames))
    const serving = this.fleet.up.filter((node) => !this.#paused.includes(node))
    if (change !== 'restart' || serving.length < 2) return
    const node = this.#take(serving)
    node.kill()
    this.#start(node.name)
  }

  #start(name: string): SimProcess {
    const node = this.fleet.start(name, { seeds: this.fleet.up.map((seed) => urlOf(seed.name)) })
    this.#note(`${name} starts`)
    this.#cutLinks()
    this.fleet.run(5_000)
    return node
  }

  #setOnline(node: SimProcess, isOnline: boolean): void {
    if (!isOnline) this.#offline.add(node)
    else if (this.#offline.delete(node)) this.#note(`${node.name} is online`)
    this.#cutLinks()
  }

  #cutLinks(): void {
    this.fleet.heal()
    for (const node of this.#offline)
      for (const peer of this.fleet.processes)
        if (peer !== node && !(this.#sharesHost && this.#offline.has(peer))) this.fleet.cut([node.name], [peer.name])
    if (this.fleet.now >= this.#healsAt) return
    for (const node of this.#cutOff)
      for (const peer of this.fleet.up.concat(this.#paused))
        if (!this.#cutOff.includes(peer)) this.fleet.cut([node.name], [peer.name])
  }

  /** Removes a random element from a list, and returns it. */
  #take<const T>(choices: T[]): T {
    return choices.splice(Math.floor(this.fleet.random() * choices.length), 1)[0] as T
  }

  #note(event: string): void {
    this.events.push(`${Math.round(this.fleet.now / 1_000)} s: ${event}`)
  }
}
