/**
 * Settings for the simulated nodes. Some intervals are shorter than in production, so that runs need less virtual time.
 */

import type { MembershipSettings } from '#node/membership/settings.js'
import type { ReplicationSettings } from '#node/replication/settings.js'
import { retainedBytesFor } from '../../node/replication/bare-parts.ts'
import type { Plan } from './plan.ts'

export function membershipSettings({ tombstoneGraceMs }: Plan): Partial<MembershipSettings> {
  return { reconnectMs: 3_000, outageMsMax: tombstoneGraceMs / 2 }
}

export function replicationSettings({
  tombstoneGraceMs,
  seed,
  limits,
  settings,
  hedgeAfterMs = 0,
}: Plan): Partial<ReplicationSettings> {
  return {
    hedgeAfterMs,
    permitMs: 6_000,
    compareIntervalMs: 2_000,
    tombstoneGraceMs,
    // Small pages force the transfer of entries between nodes to take many steps and to reach its size limits.
    pageBytesMax: seed % 2 === 0 ? 400 : 262_144,
    // Only some seeds limit an ownership claim to a few ring tokens, because that causes many more messages and makes a
    // run several times slower.
    claimTokensMax: seed % (limits === undefined ? 4 : 16) === 0 ? 256 : 4_096,
    ...(seed % 5 === 0 && { retainedBytesMax: retainedBytesFor(2_000) }),
    waitingMax: seed % 7 === 0 ? 20 : 4_096,
    ...limits?.settings,
    ...settings,
  }
}
