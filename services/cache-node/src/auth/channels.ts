/**
 * The permissions for channels. They are words in the access token file, such as `subscribe=orders` or `publish=chat.*`.
 * An access token without such words may use all channels only if it has no entries for single caches, so that one that
 * is limited to some caches gains nothing.
 */
import type { RingholdError } from '@ringhold/sdk/internal/protocol'
import { AccessTokenError } from '../net/problems.ts'
import { quoted } from '../net/validation-errors.ts'
import { covers, type Grant, type Grants, unrestrictedGrants } from '../pubsub/grants.ts'
import { type Principal, unrestricted } from './principal.ts'

export type ChannelAction = 'publish' | 'subscribe'

export interface ChannelGrant extends Grant {
  readonly action: ChannelAction
}

const grantPattern = /^(publish|subscribe)=(?=.)([^*]*)(\*?)$/i

/** Returns the grant that a word of the access token file describes, or undefined if it is no valid one. */
export function parseChannelGrant(word: string): ChannelGrant | undefined {
  const [, action, name = '', star] = grantPattern.exec(word) ?? []
  if (action === undefined) return undefined
  const bytes = Buffer.from(name).toString('latin1')
  return { action: action.toLowerCase() as ChannelAction, name: bytes, isPrefix: star === '*' }
}

/** Returns whether a principal may publish or subscribe to a channel, or to any channel if none is given. */
export function mayUseChannel(principal: Principal, action: ChannelAction, channel: string | undefined): boolean {
  const { channels, caches, scope } = principal
  if (channels === undefined)
    return caches.size === 0 && scope !== 'none' && (scope !== 'read' || action === 'subscribe')
  return channels.some((grant) => grant.action === action && (channel === undefined || covers(grant, channel)))
}

const subscribeGrants = new WeakMap<Principal, Grants>([[unrestricted, unrestrictedGrants]])

/** Returns the channels that a principal may receive. Each principal has a list object of its own. */
export function subscribeGrantsOf(principal: Principal): Grants {
  const grants =
    subscribeGrants.get(principal) ??
    principal.channels?.filter(({ action }) => action === 'subscribe') ??
    (mayUseChannel(principal, 'subscribe', undefined) ? [...unrestrictedGrants] : [])
  subscribeGrants.set(principal, grants)
  return grants
}

/** Returns the error for a principal that lacks the permission for a channel. */
export function forbiddenChannel(
  { name }: Principal,
  action: ChannelAction,
  channel: string | undefined,
  hasToken: boolean,
): RingholdError {
  const target =
    channel === undefined ? 'any channel' : `the channel ${quoted(Buffer.from(channel, 'latin1').toString())}`
  const detail = `"${name}" may not ${action} to ${target}; add ${action}=CHANNEL to its line in the access token file`
  const challenge = hasToken ? `Bearer error="insufficient_scope", scope="${action}"` : 'Bearer'
  return new AccessTokenError('RINGHOLD_FORBIDDEN', detail, challenge)
}
