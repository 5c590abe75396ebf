/**
 * Checks that ports are free before any node starts, so that a conflict produces one clear error instead of several
 * crash logs.
 */
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { localHost, type NodePlan, portMax, portsOf } from './node-plan.ts'

/** Checks all planned ports. Rejects with RINGHOLD_PORT_IN_USE, or with RINGHOLD_BAD_CONFIG for a forbidden port. */
export async function checkPorts(plans: readonly NodePlan[]): Promise<void> {
  for (const { name, port, peerPort } of plans) {
    for (const [wanted, use] of [
      [port, 'client'],
      [peerPort, 'peer'],
    ] as const) {
      const refusal = await refusalOf(wanted)
      if (refusal === undefined) continue
      const address = `port ${wanted} on ${localHost}`
      const purpose = `it is the ${use} port of ${name} (choose other ports with --port and --peer-port)`
      if (refusal !== 'EADDRINUSE') throw forbiddenPort(`${address} cannot be opened (${refusal}); ${purpose}`)
      throw new RingholdError('RINGHOLD_PORT_IN_USE', { detail: `${address} is already in use; ${purpose}` })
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
    const respPort = await probe(0).catch(() => undefined)
    if (respPort === undefined) return withoutResp
    if (!reserved.includes(respPort)) return { ...plan, respPort }
  }
}

/** Returns true if a process could listen on the port right now. */
export async function isFree(port: number): Promise<boolean> {
  return (await refusalOf(port)) === undefined
}

/** Returns the error code for listening on the port, such as EADDRINUSE, or undefined if the port is free. */
export function refusalOf(port: number): Promise<string | undefined> {
  return probe(port).then(
    () => undefined,
    ({ code }: NodeJS.ErrnoException) => String(code),
  )
}

/** Returns the error for a search that has found no port. `refusals` are the system's reasons. */
export function noFreePort(detail: string, refusals: ReadonlySet<string>): RingholdError {
  if (refusals.size === 0 || refusals.has('EADDRINUSE')) return new RingholdError('RINGHOLD_PORT_IN_USE', { detail })
  return forbiddenPort(`${detail}, because the system does not allow them (${[...refusals].join(', ')})`)
}

/** Returns the error for a port that the system refuses although no process listens on it. */
function forbiddenPort(detail: string): RingholdError {
  const advice =
    process.platform === 'win32'
      ? 'To list the ports that Windows reserves, run: netsh interface ipv4 show excludedportrange protocol=tcp'
      : 'Ports below 1024 usually need root, and a security policy may forbid others.'
  return new RingholdError('RINGHOLD_BAD_CONFIG', { detail, advice })
}

/** Listens on a port and closes it again. Returns the port, which the system chooses for 0. */
async function probe(port: number): Promise<number> {
  const server = createServer((socket) => socket.destroy())
  await once(server.listen({ port, host: localHost, exclusive: true }), 'listening')
  const bound = (server.address() as AddressInfo).port
  await once(server.close(), 'close')
  return bound
}
