/** Injects the faults of a simulation plan on schedule, and heals all of them when the fault phase ends. */
import { areTogether, looksLikeCrash, type NetworkFault } from './one-fault.ts'
import type { Fault } from './plan.ts'
import { streamOf } from './streams.ts'
import type { World } from './world.ts'

/** A node whose planned downtime is longer than this is not restarted. */
const awayForGoodMs = 9_000
/** How long a rolling restart takes to start a node again. */
const restartMs = 100

export class Chaos {
  readonly #world: World
  /** One function per active fault, which ends that fault. */
  readonly #undo = new Set<() => void>()
  readonly #stayAway = new Set<string>()

  constructor(world: World) {
    this.#world = world
  }

  begin(): void {
    const { schedule, plan } = this.#world
    for (const fault of plan.faults) schedule.after(fault.at, () => this.#arm(fault))
  }

  /**
   * Ends all faults and restarts stopped nodes. Nodes with a long planned downtime stay down, unless the fleet would be
   * empty.
   */
  end(): void {
    const world = this.#world
    for (const undo of this.#undo) undo()
    this.#undo.clear()
    const names = world.everStarted.filter((name) => !this.#stayAway.has(name))
    if (names.length === 0) names.push(world.everStarted[0] as string)
    for (const name of names) if (world.named(name)?.isRunning !== true) world.start(name)
  }

  #arm(fault: Fault): void {
    const { when } = fault
    if (when === undefined) return void this.inject(fault)
    this.#world.joins.onPhase(nameOf(when.node), when.phase, () => this.#after(when.afterMs, () => this.inject(fault)))
  }

  /** Calls `run` after `ms`, unless the fault phase has ended by then. */
  #after(ms: number, run: () => void): void {
    this.#world.schedule.after(ms, () => {
      if (this.#world.isChaos) run()
    })
  }

  /** Starts a fault now, whatever its `at` says. */
  inject(fault: Fault) {
    const world = this.#world
    world.log(`fault ${JSON.stringify(fault)}`)
    world.count(fault.type)
    world.joins.countByPhase(fault.type)
    switch (fault.type) {
      case 'roll':
        return this.#roll(world.everStarted, fault.by)
      case 'crash':
      case 'unplug':
        return this.#crash(nameOf(fault.node), fault)
      case 'freeze': {
        const node = world.named(nameOf(fault.node))
        node?.freeze()
        if (node) world.markUnreliable(node)
        return this.#for(fault.ms, () => node?.thaw())
      }
      case 'leave':
        world.named(nameOf(fault.node))?.leave()
        return this.#return(nameOf(fault.node), fault.ms)
      case 'join':
        for (const number of fault.nodes) world.start(nameOf(number))
        return
      case 'split':
        return this.#split(fault.side.map(nameOf), this.#rest(fault.side), fault)
      case 'bridge': {
        const side = fault.side.filter((node) => node !== fault.middle)
        return this.#split(side.map(nameOf), this.#rest([...side, fault.middle]), { ms: fault.ms, ways: 'both' })
      }
      case 'outage':
      case 'link':
        return this.#break(fault)
      case 'flap':
        return this.#flap(fault.node, fault.times, fault.periodMs)
      case 'lose':
        world.network.loss += fault.share
        return this.#for(fault.ms, () => {
          world.network.loss = Math.max(0, world.network.loss - fault.share)
        })
      case 'slow':
        world.network.slow.set(nameOf(fault.node), fault.latencyMs)
        return this.#for(fault.ms, () => world.network.slow.delete(nameOf(fault.node)))
      case 'reset':
        world.network.resets += fault.share
        return this.#for(fault.ms, () => {
          world.network.resets = Math.max(0, world.network.resets - fault.share)
        })
      case 'jump-clock':
        return world.clockOf(nameOf(fault.node)).jump(fault.byMs)
      case 'replay-gossip':
        return world.replayGossip(nameOf(fault.node), streamOf(world.plan.seed, `replay ${fault.at}`))
      case 'old-ring': {
        const client = world.clients[fault.client - 1]
        if (client) client.ignoresTopology = true
        return this.#for(fault.ms, () => {
          if (client) client.ignoresTopology = false
        })
      }
      case 'cut-client': {
        const [client, node] = [`client-${fault.client}`, nameOf(fault.node)]
        world.network.cut(client, node)
        return this.#for(fault.ms, () => world.network.heal(client, node))
      }
      case 'squeeze':
        world.traffic.isSqueezing = true
        return this.#for(fault.ms, () => {
          world.traffic.isSqueezing = false
        })
    }
  }

  #crash(name: string, { type, ms }: { type: 'crash' | 'unplug'; ms: number }): void {
    const node = this.#world.named(name)
    if (node?.isLeaving && node.isParticipating) this.#world.count(`${type} while leaving`)
    if (node?.isRunning) node.end(type === 'crash' ? 'down' : 'silent')
    this.#return(name, ms)
  }

  #roll([name, ...rest]: readonly string[], by: 'leave' | 'crash'): void {
    const world = this.#world
    if (name === undefined) return void world.count('finished roll')
    const node = world.named(name)
    if (by === 'leave') node?.leave()
    else if (node?.isRunning) node.end('down')
    const restart = (): void => (node?.isRunning ? this.#after(restartMs, restart) : world.start(name))
    this.#after(restartMs, restart)
    world.joins.onPhase(name, 'ready', () => this.#after(0, () => this.#roll(rest, by)))
  }

  #return(name: string, ms: number): void {
    if (ms > awayForGoodMs) {
      this.#stayAway.add(name)
      return
    }
    this.#world.schedule.after(ms, () => {
      const world = this.#world
      const node = world.named(name)
      if (world.isChaos && node && !node.isRunning) world.start(name)
    })
  }

  #split(side: readonly string[], rest: readonly string[], { ways, ms }: { ways: 'one' | 'both'; ms: number }): void {
    const { network } = this.#world
    const pairs = side.flatMap((a) => rest.map((b) => [a, b] as const))
    for (const [a, b] of pairs) {
      network.cut(a, b)
      if (ways === 'both') network.cut(b, a)
    }
    this.#for(ms, () => {
      for (const [a, b] of pairs) {
        network.heal(a, b)
        if (ways === 'both') network.heal(b, a)
        this.#world.coordination.noteFault(a, b)
      }
    })
  }

  /** Breaks the links of a machine, or one link, for a while. */
  #break(fault: NetworkFault): void {
    const world = this.#world
    const { network, plan } = world
    const { only, firewall } = fault
    const node = nameOf(fault.node)
    const ends = [...world.everStarted, ...(firewall ? [] : world.clients.map(({ name }) => name))]
    const inside = fault.type === 'link' ? [node] : ends.filter((name) => areTogether(plan, name, node))
    const outside = fault.type === 'link' ? [nameOf(fault.peer)] : ends.filter((name) => !inside.includes(name))
    const links: [from: string, to: string][] = []
    for (const a of inside) {
      for (const b of outside) {
        if (only !== 'incoming') links.push([a, b])
        if (only !== 'outgoing') links.push([b, a])
      }
    }
    const broken = firewall === undefined ? network.held : firewall === 'drops' ? network.blocked : network.rejected
    for (const [from, to] of links) {
      broken.add(`${from}>${to}`)
      const process = world.named(from)
      if (firewall === 'rejects' && process) world.named(to)?.connectionsClosed(process)
    }
    if (looksLikeCrash(plan, fault)) world.beyondLimit('a firewall resets the connections of both directions')
    this.#for(fault.ms, () => {
      for (const [from, to] of links) {
        broken.delete(`${from}>${to}`)
        world.coordination.noteFault(from, to)
      }
      if (plan.hasReturningClient) world.counting.incrementAllAt(node)
    })
  }

  #flap(node: number, times: number, periodMs: number): void {
    if (times === 0 || !this.#world.isChaos) return
    this.#split([nameOf(node)], this.#rest([node]), { ways: 'both', ms: periodMs })
    this.#world.schedule.after(2 * periodMs, () => this.#flap(node, times - 1, periodMs))
  }

  #rest(side: readonly number[]): string[] {
    return this.#world.everStarted.filter((name) => !side.some((node) => nameOf(node) === name))
  }

  /** Calls `undo` to end a fault after `ms`, or at the end of the fault phase if that comes first. */
  #for(ms: number, undo: () => void): void {
    const once = () => {
      if (!this.#undo.delete(once)) return
      undo()
      this.#world.faultsChanged()
    }
    this.#undo.add(once)
    this.#world.faultsChanged()
    this.#world.schedule.after(ms, once)
  }
}

export function nameOf(node: number): string {
  return `node-${node}`
}
