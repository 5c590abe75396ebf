/** The channels that an access token may use for one action. Names are binary strings, like those of channels. */

/** The permission for one channel, or for all with a prefix. */
export interface Grant {
  readonly name: string
  readonly isPrefix: boolean
}

/** All subscribers of one access token have the same list object, which therefore identifies their share of a node. */
export type Grants = readonly Grant[]

/** The grants of all clients when authentication is off. */
export const unrestrictedGrants: Grants = [{ name: '', isPrefix: true }]

export function covers({ name, isPrefix }: Grant, channel: string): boolean {
  return isPrefix ? channel.startsWith(name) : channel === name
}

export function anyCovers(grants: Grants, channel: string): boolean {
  for (const grant of grants) if (covers(grant, channel)) return true
  return false
}
