/**
 * Checks the fleet ID that a request names. A client sends it so that it never uses a node of another fleet that has
 * taken over the address of one of its own nodes.
 */
import type { IncomingMessage } from 'node:http'
import { headerNames, RingholdError } from '@ringhold/sdk/internal/protocol'

/** What a node knows about the identity of its fleet. */
export interface FleetIdentity {
  /** The IDs that the node answers to, the preferred one first. It is empty until the node has found its fleet. */
  readonly fleetIds: readonly string[]
}

/**
 * Returns the error that rejects a request for another fleet, or undefined if the request names this fleet or none. The
 * check precedes authentication, so the error does not contain this fleet's IDs.
 */
export function fleetRefusal({ headers }: IncomingMessage, node: FleetIdentity): RingholdError | undefined {
  const named = headers[headerNames.fleetId] as string | undefined
  if (named === undefined || node.fleetIds.includes(named)) return undefined
  if (node.fleetIds.length === 0)
    return new RingholdError('RINGHOLD_NOT_READY', {
      detail: 'the node is still joining its fleet',
      retryAfterMs: 1_000,
    })
  return new RingholdError('RINGHOLD_OTHER_FLEET', {
    detail: 'the node at this address does not belong to the fleet that the Ringhold-Fleet-Id header names',
  })
}

/** Returns the headers with which an accepted upgrade shows that the node has checked the request's fleet ID. */
export function fleetConfirmation({ headers }: IncomingMessage): Record<string, string> {
  const named = headers[headerNames.fleetId] as string | undefined
  return named === undefined ? {} : { [headerNames.fleetId]: named }
}
