/**
 * Checks that ports are free before any node starts, so that a conflict produces one clear error instead of several
 * crash logs.
 */
import { createServer } from 'node:net'
import { RingholdError } from '@ringhold/sdk/protocol'
import { localHost, type NodePlan } from './node-plan.ts'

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

/** Returns true if a process could listen on the port right now. */
export function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen({ port, host: localHost, exclusive: true }, () => server.close(() => resolve(true)))
  })
}
