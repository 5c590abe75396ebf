/**
 * Checks that ports are free before any node starts, so that a conflict produces one clear error instead of several
 * crash logs.
 */
import { type AddressInfo, createServer } from 'node:net'
import { RingholdError } from '@ringhold/sdk/protocol'
import { localHost, type NodePlan, portMax, portsOf } from './node-plan.ts'

/** Checks all planned ports, and rejects with RINGHOLD_PORT_IN_USE for the first one that is in use. */
export async function checkPorts(plans: readonly NodePlan[]): Promise<void> {
  for (const { name, port, peerPort } of plans) {
    for (const [wanted, use] of [
      [port, 'client'],
      [peerPort, 'peer'],
    ] as const) {
      if (await isFree(wanted)) continue
      throw new RingholdError('RINGHOLD_PORT_IN_USE', {
        detail: `port ${wanted} on ${localHost} is already in use; it is the ${use} port of ${name} (choose other ports with --port and --peer-port)`,
      })
    }
  }
}

/** Returns the nodes' port assignments, with each unavailable Redis (RESP) port replaced by a free one. */
export async function withFreeRespPorts(plans: readonly NodePlan[]): Promise<NodePlan[]> {
  const result = [...plans]
  for (const [at, plan] of plans.entries()) result[at] = await withFreeRespPort(plan, result)
  return result
}

/**
 * Returns a node's port assignment, with its Redis (RESP) port replaced by a free one if that port is 0, in use, or
 * reserved by the fleet. Unlike for the other ports, a conflict is not an error, because the fleet works without this
 * one.
 */
export async function withFreeRespPort(plan: NodePlan, fleet: readonly NodePlan[]): Promise<NodePlan> {
  if (plan.respPort === undefined) return plan
  const others = fleet.filter(({ name }) => name !== plan.name)
  const reserved = [plan.port, plan.peerPort, ...others.flatMap(portsOf)]
  const { respPort: wanted, ...withoutResp } = plan
  if (wanted > 0 && wanted <= portMax && !reserved.includes(wanted) && (await isFree(wanted))) return plan
  for (;;) {
    const respPort = await probe(0)
    if (respPort === undefined) return withoutResp
    if (!reserved.includes(respPort)) return { ...plan, respPort }
  }
}

/** Returns true if a process could listen on the port right now. */
export async function isFree(port: number): Promise<boolean> {
  return (await probe(port)) !== undefined
}

/** Listens on a port and closes it again. Returns the port, which the system chooses for 0, or undefined on failure. */
function probe(port: number): Promise<number | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy())
    server.once('error', () => resolve(undefined))
    server.listen({ port, host: localHost, exclusive: true }, () => {
      const bound = (server.address() as AddressInfo).port
      server.close(() => resolve(bound))
    })
  })
}
