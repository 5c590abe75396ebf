/** Reports the machines whose nodes may together use more memory than the machine has, for `doctor` and the console. */
import { containerBytesFor, memoryBytesFor } from '@ringhold/cache-node/internal/settings'
import type { NodeStats } from '../fleet/node-api.ts'
import { bytesText, listText } from '../output/format.ts'
import { printable } from '../output/terminal.ts'
import { type Finding, notice } from './finding.ts'

/** The size of the fleet that `ringhold up` starts by default. That of Compose is slightly smaller. */
const trial = { nodes: 5, memoryBytes: 256 * 2 ** 20 }

/** Returns one notice for each such machine. */
export function machineMemoryFindings(stats: Iterable<NodeStats>): Finding[] {
  return machinesOf(stats).flatMap((nodes) => {
    const { machine, machineBytes = 0 } = nodes[0]?.placement ?? {}
    const neededBytes = nodes.reduce((sum, { memoryBytesMax }) => sum + containerBytesFor(memoryBytesMax), 0)
    if (neededBytes <= machineBytes || isTrial(nodes)) return []
    const names = nodes.map(({ node }) => node)
    const where = machine === undefined ? 'a machine' : `machine ${printable(machine)}`
    const text = `${where} has ${bytesText(machineBytes)} of memory, but ${printable(listText(names))} may use ${bytesText(neededBytes)} there, plus the memory for client connections`
    const fittingMiB = memoryBytesFor(machineBytes / nodes.length) / 2 ** 20
    const limit = fittingMiB > 0 ? ` to well below ${fittingMiB}MiB` : ''
    const advice = `The kernel may kill nodes when the cache fills. RINGHOLD_MEMORY applies to each node, so lower it${limit}, or run fewer nodes there.`
    return notice('machine-memory', names, text, advice)
  })
}

/**
 * Groups the nodes by machine. Containers on different hosts can share a name, and clones of a running virtual machine a
 * boot ID, so both must match.
 */
function machinesOf(stats: Iterable<NodeStats>): NodeStats[][] {
  const machines = new Map<string, NodeStats[]>()
  for (const each of stats) {
    const { machine, bootId, machineBytes } = each.placement
    const key = JSON.stringify([machine, bootId, machineBytes, (machine ?? bootId) === undefined && each.node])
    machines.set(key, [...(machines.get(key) ?? []), each])
  }
  return [...machines.values()]
}

/** Returns whether the nodes have at most the default size of `ringhold up` or Compose, whose machine is unknown. */
function isTrial(nodes: readonly NodeStats[]): boolean {
  const isDefault = ({ placement, memoryBytesMax }: NodeStats): boolean =>
    (placement.machine ?? 'localhost') === 'localhost' && memoryBytesMax <= trial.memoryBytes
  return nodes.length <= trial.nodes && nodes.every(isDefault)
}
