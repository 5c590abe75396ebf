/** The handle of a sorted set. */

import type { CacheContext } from '../cache-context.ts'
import { type CallOptions, noOptions } from '../call-options.ts'
import type { RankedMember } from '../protocol/index.ts'
import {
  type ChangeOptions,
  type ChangeResult,
  Collection,
  type CollectionOptions,
  changeNames,
  defaultNames,
  namesOf,
  pairsOf,
  readNames,
  unchanged,
} from './collection.ts'
import { sendRead } from './send.ts'

export interface RankOptions extends CallOptions {
  /** Gives the highest score rank 0, instead of the lowest. */
  readonly descending?: boolean | undefined
}

export interface ScoreRangeOptions extends CallOptions {
  /** The lowest and the highest score to include. Default: all. */
  readonly min?: number | undefined
  readonly max?: number | undefined
}

export interface RangeOptions extends RankOptions, ScoreRangeOptions {
  /** How many members of the range to skip. Default: 0. */
  readonly offset?: number | undefined
  /** The most members to return. Default: all. */
  readonly limit?: number | undefined
}

/** The options of a write that can add members. Trimming follows the write, and can remove what it has added. */
export interface TrimOptions extends ChangeOptions {
  /** Keeps only this many members with the highest scores. A removed member's next increment starts from 0 again. */
  readonly keepHighest?: number | undefined
  /** Removes the members with a lower score than this. */
  readonly removeBelow?: number | undefined
}

export interface ScoreOptions extends TrimOptions {
  /** Changes an existing score only in this direction. New members are added anyway, and `stored` stays true. */
  readonly only?: 'higher' | 'lower' | undefined
}

/** The defaults for the calls of a sorted set. A call's own options override them. */
export interface SortedSetOptions
  extends CollectionOptions,
    Pick<RankOptions, 'descending'>,
    Pick<TrimOptions, 'keepHighest'> {}

const handleNames = new Set([...defaultNames, 'descending', 'keepHighest'])
const rankNames = new Set([...readNames, 'descending'])
const countNames = new Set([...readNames, 'min', 'max'])
const rangeNames = new Set([...rankNames, ...countNames, 'offset', 'limit'])
const trimNames = new Set([...changeNames, 'keepHighest', 'removeBelow'])
const scoreNames = new Set([...trimNames, 'only'])

/**
 * A key whose members are ordered by their scores, and then by their bytes. Redis clients see it as a sorted set. A
 * score is any number but NaN. Each call is one atomic step at the key's coordinator. A missing key reads as empty, and
 * a key of another type rejects with RINGHOLD_NOT_A_SET.
 */
export class SortedSet {
  readonly #collection: Collection<SortedSetOptions>

  /** @internal Use `cache.sortedSet(key)`. */
  constructor(context: CacheContext, key: unknown, defaults: SortedSetOptions = noOptions) {
    this.#collection = new Collection(context, key, defaults, handleNames)
  }

  /** Returns a member with its score and rank, or undefined if it is missing. */
  async get(member: string, options: RankOptions = noOptions): Promise<RankedMember | undefined> {
    return await this.#collection.send('sortedSet.get', () => {
      const call = this.#collection.call(options, rankNames)
      const { descending = this.#collection.defaults.descending } = options
      const operation = { type: 'sortedSet.get', name: member, descending } as const
      return sendRead(call, operation, (found) => found && { member, ...found }, undefined)
    })
  }

  /** Returns members in the order of their ranks, which count in the whole sorted set whatever the range is. */
  async range(options: RangeOptions = noOptions): Promise<RankedMember[]> {
    return await this.#collection.send('sortedSet.range', () => {
      const call = this.#collection.call(options, rangeNames)
      const { min, max, offset, limit, descending = this.#collection.defaults.descending } = options
      const operation = { type: 'sortedSet.range', min, max, offset, limit, descending } as const
      return sendRead(call, operation, unchanged, [] as RankedMember[])
    })
  }

  /** Returns the number of members, or of those in a range of scores. */
  async count(options: ScoreRangeOptions = noOptions): Promise<number> {
    return await this.#collection.send('sortedSet.count', () => {
      const call = this.#collection.call(options, countNames)
      return sendRead(call, { type: 'sortedSet.count', min: options.min, max: options.max }, unchanged, 0)
    })
  }

  /** Sets scores, given as `{ ada: 5 }` or as pairs such as a Map. `added` counts the new members before trimming. */
  async set(
    scores: { readonly [member: string]: number } | Iterable<readonly [member: string, score: number]>,
    options: ScoreOptions = noOptions,
  ): Promise<ChangeResult<{ readonly added: number }>> {
    return await this.#collection.send('sortedSet.set', () => {
      const pairs = pairsOf<number>(scores, 'the scores')
      const elements = { names: pairs.map(([member]) => member), scores: pairs.map(([, score]) => score) }
      return this.#collection.change('sortedSet.set', elements, options, scoreNames)
    })
  }

  /** Adds to a member's score, which starts at 0, and returns the new score as `value`. */
  async increment(
    member: string,
    by = 1,
    options: TrimOptions = noOptions,
  ): Promise<ChangeResult<{ readonly value: number }>> {
    return await this.#collection.send('sortedSet.increment', () =>
      this.#collection.change('sortedSet.increment', { name: member, by }, options, trimNames),
    )
  }

  /** Removes one member or several, and deletes the key with the last one. `removed` counts those that existed. */
  async remove(
    members: string | Iterable<string>,
    options: ChangeOptions = noOptions,
  ): Promise<ChangeResult<{ readonly removed: number }>> {
    return await this.#collection.send('sortedSet.remove', () =>
      this.#collection.change('sortedSet.remove', { names: namesOf(members, 'the members') }, options),
    )
  }
}
