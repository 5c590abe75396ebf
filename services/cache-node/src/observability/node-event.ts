/** NodeEvent is something that happened to the fleet or to the entries, as one node saw it. */
import type { Status } from '@ringhold/sdk/membership'

/** BurstState is that of something that goes on for a while: it is told when it begins and when it is over. */
export type BurstState =
  | { readonly state: 'begun' }
  | { readonly state: 'done'; readonly entries: number; readonly ms: number }

export type NodeEvent =
  | {
      readonly type: 'member'
      readonly name: string
      readonly url: string
      /** `forgotten`: nobody remembers it any more. */
      readonly status: Status | 'forgotten'
      readonly incarnation: number
    }
  /** `members` are those on the ring, `tokens` those that the ring gives to this node. */
  | { readonly type: 'ring'; readonly ring: string; readonly members: number; readonly tokens: number }
  /** Entries come from other nodes. */
  | ({ readonly type: 'move' } & BurstState)
  | ({ readonly type: 'evictions' } & BurstState)
  /** A whole cache was cleared, or so many of its tags were invalidated. */
  | { readonly type: 'cut'; readonly cache: string; readonly tags?: number }
