/** Tells the clients of Redis Cluster and Sentinel what to configure instead. */
import { CommandError } from '../../operations/wire/errors.ts'
import type { Request } from '../../operations/wire/request.ts'

const advice = 'Configure the client for a standalone Redis, at any Ringhold node or a load balancer in front of them.'

/**
 * Returns the error for `CLUSTER` or `SENTINEL`. Clients that only probe look for Redis' words in it: either `unknown`,
 * the usual text for an unknown command, or "This instance has cluster support disabled".
 */
export function topologyError(request: Request, unknown: string): CommandError {
  if (request.is(0, 'cluster'))
    return new CommandError(`${unknown}- This instance has cluster support disabled. ${advice}`)
  // Probing clients ask for all masters, and only a client in Sentinel mode asks for one by its name.
  const refusal = request.count > 2 ? 'sentinel' : undefined
  return new CommandError(`${unknown}- This instance is not a Sentinel. ${advice}`, refusal)
}
