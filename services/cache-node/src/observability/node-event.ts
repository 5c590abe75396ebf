import type { Status } from '@ringhold/sdk/membership'

/** The state of a prolonged activity, such as rebalancing, which is reported once at its start and once at its end. */
export type BurstState =
  | { readonly state: 'begun' }
  | { readonly state: 'done'; readonly entries: number; readonly ms: number }

/** A change to the fleet or to the cached entries, as observed by one node. */
export type NodeEvent =
  | {
      readonly type: 'member'
      readonly name: string
      readonly url: string
      /** The member's new status. `forgotten` means that it was removed from the member list. */
      readonly status: Status | 'forgotten'
      readonly incarnation: number
    }
  /** The ring changed. `members` counts the nodes on it, and `tokens` the ring tokens assigned to this node. */
  | { readonly type: 'ring'; readonly ring: string; readonly members: number; readonly tokens: number }
  /** The node is fetching entries from other nodes. */
  | ({ readonly type: 'move' } & BurstState)
  | ({ readonly type: 'evictions' } & BurstState)
  /** An invalidation. `tags` is the number of invalidated tags, and is absent if the whole cache was cleared. */
  | { readonly type: 'cut'; readonly cache: string; readonly tags?: number }
