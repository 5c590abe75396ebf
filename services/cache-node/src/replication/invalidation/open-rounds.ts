/**
 * Tracks the two-phase invalidations for which this node has received the first phase but not yet the second.
 *
 * The first phase deletes the matching entries up to this node's clock. If this node then takes over a ring token, it
 * can inherit a matching entry with a higher version, from a node that received the first phase later. An increment or
 * touch of that entry would give it a version above the second phase's version, so the entry would survive.
 */
import type { Version } from '@ringhold/sdk/internal/protocol'
import { nodeIdsMax } from '../../store/hybrid-clock.ts'
import type { Entry } from '../../store/store.ts'
import { someTagHash } from '../../store/tag-log.ts'
import type { ReplicatedInvalidation } from '../wire/messages.ts'
import { broadcastMsMax } from './broadcasts.ts'

interface OpenRound {
  /** The invalidations whose first phase has arrived. They all have the same version. */
  readonly invalidations: readonly ReplicatedInvalidation[]
  readonly version: Version
  /** This node's hybrid logical clock when the first phase arrived. */
  readonly appliedUpTo: Version
  /** When to stop waiting for the second phase, which never comes if the invalidation fails. */
  readonly until: number
}

export class OpenRounds {
  readonly #rounds: OpenRound[] = []

  /**
   * Starts tracking a two-phase invalidation when its first phase arrives, and stops at the second. `clock` is this
   * node's hybrid logical clock on arrival. Returns whether the message has ended a round.
   */
  note(invalidations: readonly ReplicatedInvalidation[], clock: Version, now: number): boolean {
    const [first] = invalidations
    if (first === undefined) return false
    const { version } = first
    if (!first.isFirstPhase) {
      const at = this.#rounds.findIndex((round) => isEndedBy(round, invalidations, version))
      if (at >= 0) this.#rounds.splice(at, 1)
      return at >= 0
    }
    if (!this.#rounds.some((round) => round.version === version))
      this.#rounds.push({ invalidations, version, appliedUpTo: clock, until: now + 2 * broadcastMsMax })
    return false
  }

  /** Returns whether a clear of the whole cache awaits its second phase, and `version` is not that phase's version. */
  mayBeFirstPhase(cache: string, version: Version): boolean {
    const clears = this.#rounds.filter((round) =>
      round.invalidations.some((each) => each.cache === cache && each.tag === undefined),
    )
    return clears.length > 0 && !clears.some((round) => isLaterFromInitiator(round, version))
  }

  tick(now: number): void {
    while (this.#rounds[0] !== undefined && this.#rounds[0].until <= now) this.#rounds.shift()
  }

  /**
   * Returns whether an unfinished invalidation applies to an entry that escaped its first phase, because the entry
   * arrived later from the token's previous coordinator. `inheritedUpTo` is the clock when this node took over the
   * token.
   */
  coversInherited(cache: string, entry: Pick<Entry, 'version' | 'tags'>, inheritedUpTo: Version): boolean {
    if (entry.version > inheritedUpTo) return false
    const { tags } = entry
    const matches = ({ cache: name, tag }: ReplicatedInvalidation): boolean =>
      name === cache && (tag === undefined || (tags !== undefined && someTagHash(tags, (hash) => hash === tag)))
    return this.#rounds.some((round) => round.appliedUpTo < entry.version && round.invalidations.some(matches))
  }
}

/** Returns whether a message with the given version is the second phase of this two-phase invalidation. */
function isEndedBy(round: OpenRound, message: readonly ReplicatedInvalidation[], version: Version): boolean {
  return (
    isLaterFromInitiator(round, version) &&
    message.length === round.invalidations.length &&
    round.invalidations.every(({ cache, tag }, at) => message[at]?.cache === cache && message[at].tag === tag)
  )
}

function isLaterFromInitiator(round: OpenRound, version: Version): boolean {
  // The lowest bits of a version identify the node that issued it.
  return version > round.version && version % nodeIdsMax === round.version % nodeIdsMax
}
