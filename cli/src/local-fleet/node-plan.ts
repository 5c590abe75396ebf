/** Assigns names and consecutive ports to the nodes of a local fleet. */
import { RingholdError } from '@ringhold/sdk/internal/protocol'

/** The host that every node of a local fleet listens on. */
export const localHost = '127.0.0.1'

/** Maximum number of nodes in a local fleet, all of which are processes on one machine. */
export const nodesMax = 100

export const portMax = 65_535

/**
 * Pattern for valid node names. The CLI must validate a name itself, because it uses the name in a log file path before
 * the node starts.
 */
const namePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/

/** The URL scheme, which is the same for all nodes of a local fleet. */
export type Scheme = 'http' | 'https'

export interface NodePlan {
  readonly name: string
  readonly port: number
  readonly peerPort: number
  /** The port for Redis clients. Another one replaces it if it is not free. Undefined if the Redis protocol is off. */
  readonly respPort?: number
}

/** The first port of each kind in a local fleet. */
export interface PortRange {
  /** Client port of the first node. */
  readonly port: number
  /** Peer port of the first node. */
  readonly peerPort: number
  /** RESP port of the first node. If undefined, the Redis protocol is off. */
  readonly respPort?: number | undefined
}

/**
 * Assigns names and ports to node-1 through node-N. Throws RINGHOLD_BAD_OPTION if the port ranges overlap or exceed
 * 65535.
 */
export function planFleet(nodes: number, range: PortRange): NodePlan[] {
  if (nodes > nodesMax) throw badOption(`a local fleet can have at most ${nodesMax} nodes`)
  if (Math.abs(range.port - range.peerPort) < nodes) {
    throw badOption(
      `the port ranges of --port ${range.port} and --peer-port ${range.peerPort} overlap; ${nodes} nodes need them at least ${nodes} apart`,
    )
  }
  return Array.from({ length: nodes }, (_, at) => planNode(`node-${at + 1}`, at, range))
}

/**
 * Assigns a name and ports to one additional node. The default name is node-N, numbered after the highest existing
 * node. The node gets the first pair of ports that no other node uses. If other programs occupy ports, `skip` gives the
 * number of pairs to pass over.
 */
export function planNext(plans: readonly NodePlan[], range: PortRange, choice: { name?: string; skip?: number } = {}) {
  if (plans.length >= nodesMax) throw badOption(`a local fleet can have at most ${nodesMax} nodes`)
  const name = choice.name ?? `node-${Math.max(0, ...plans.map((plan) => numberOf(plan.name))) + 1}`
  if (!namePattern.test(name))
    throw badOption(
      `invalid node name ${JSON.stringify(name)}: use up to 64 letters, digits, ".", "_" or "-", starting with a letter or digit`,
    )
  if (plans.some((plan) => plan.name === name)) throw badOption(`the fleet already has a node named ${name}`)
  const taken = new Set(plans.flatMap(portsOf))
  let skip = choice.skip ?? 0
  for (let at = 0; ; at++) {
    const plan = planNode(name, at, range)
    if (taken.has(plan.port) || taken.has(plan.peerPort)) continue
    if (skip-- === 0) return plan
  }
}

/**
 * Resolves user input to a node name. Accepts the full name, or N for node-N. Throws RINGHOLD_NODE_UNKNOWN if there is
 * no match.
 */
export function resolveName(names: readonly string[], text: string): string {
  const name = names.find((candidate) => candidate === text) ?? names.find((candidate) => candidate === `node-${text}`)
  if (name !== undefined) return name
  throw new RingholdError('RINGHOLD_NODE_UNKNOWN', {
    detail: `the local fleet has no node ${JSON.stringify(text)}; its nodes are ${names.join(', ')}`,
  })
}

export function portsOf({ port, peerPort, respPort }: NodePlan): number[] {
  return respPort === undefined ? [port, peerPort] : [port, peerPort, respPort]
}

export function clientUrlOf({ port }: NodePlan, scheme: Scheme): string {
  return `${scheme}://${localHost}:${port}`
}

export function peerUrlOf({ peerPort }: NodePlan, scheme: Scheme): string {
  return `${scheme}://${localHost}:${peerPort}`
}

function planNode(name: string, at: number, range: PortRange): NodePlan {
  const plan = { name, port: range.port + at, peerPort: range.peerPort + at }
  if (plan.port > portMax || plan.peerPort > portMax) {
    throw badOption(`the ports of ${name} would exceed ${portMax}; choose a lower --port or --peer-port`)
  }
  return range.respPort === undefined ? plan : { ...plan, respPort: range.respPort + at }
}

function numberOf(name: string): number {
  return Number(/^node-(\d{1,6})$/.exec(name)?.[1] ?? 0)
}

function badOption(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_OPTION', { detail })
}
