/** The keys that a search selects in a cache: how they are listed, counted and deleted. */

import { skippedText } from '../../key-pattern.ts'
import { countText, plural } from '../../output/format.ts'
import type { LocatedKey } from '../key-location.ts'
import { type KeyPage, type KeyQuery, KeySearch } from '../key-search.ts'
import { nameText } from '../name-text.ts'
import { failWith } from './actions.ts'
import { cachePath, type Live } from './live.ts'

const keysPerCount = 10_000
const keysPerDelete = 500
/** The number of characters of a search that a question or a message quotes. */
const quotedChars = 200

interface Counted {
  readonly search: KeySearch
  readonly location: LocatedKey
  readonly count: number
  /** The keys to delete by name. Empty for a prefix. */
  readonly matches: readonly string[]
}

export class SelectedKeys {
  readonly cache: string
  readonly query: KeyQuery
  readonly #live: Live

  constructor(live: Live, cache: string, query: KeyQuery) {
    this.#live = live
    this.cache = cache
    this.query = query
  }

  /** Starts a search. A prefix that is too long for a key stands for the shortened form of that key. */
  async search(signal?: AbortSignal): Promise<{ search: KeySearch; location: LocatedKey }> {
    const { by, text } = this.query
    const location = await this.#live.locate(this.cache, text, signal)
    return { search: new KeySearch({ by, text: by === 'prefix' ? location.key : text }), location }
  }

  pageReader(signal?: AbortSignal): (query: URLSearchParams) => Promise<KeyPage> {
    return (query) => this.#live.ask('GET', cachePath(this.cache, `keys?${query}`), undefined, signal)
  }

  /**
   * Counts the keys, asks the user, and deletes them. Returns what has happened, and the search if it has deleted keys.
   * The nodes clear a prefix in one call, but the matches of a pattern are deleted by name. `signal` cancels only the
   * count.
   */
  async delete(
    signal: AbortSignal,
    showProgress: (text: string) => void,
  ): Promise<{ text: string; deleted?: KeySearch }> {
    const counted = await this.#count(signal, showProgress).catch((error: Error) =>
      signal.aborted ? undefined : failWith('Nothing was deleted.')(error),
    )
    if (counted === undefined) return { text: 'Nothing was deleted, because you left the search during the count.' }
    if (counted.count === 0) return { text: this.#nothingText(counted) }
    const groups = counted.location.groups
      ? ' A group counts as one key, and all Redis keys in it are deleted with it.'
      : ''
    const question = `Delete ${this.#describe(counted)}?${groups}${skippedNote(counted.search)}`
    if (!confirm(question)) return { text: 'Nothing was deleted.' }
    // The question may have been open for long, and the nodes do not report how many keys a delete removes.
    const current = await this.#count(undefined, showProgress).catch(failWith('Nothing was deleted.'))
    const { search, count, matches } = current
    if (count === 0) return { text: this.#nothingText(current) }
    const keys = this.#describe(current)
    const again = 'Select Delete matching keys again to delete the rest.'
    if (search.isPrefix) {
      showProgress(`Deleting ${keys} …`)
      await this.#clear(search.prefix).catch(failWith(`The delete failed, and may have removed some keys. ${again}`))
    }
    for (let done = 0; done < matches.length; done += keysPerDelete) {
      const progress = `${countText(done)} of ${plural(count, 'key')}`
      showProgress(`Deleted ${progress} so far …`)
      await this.#live
        .ask('POST', '/entries/delete', { cache: this.cache, keys: matches.slice(done, done + keysPerDelete) })
        .catch(failWith(`The delete stopped after at least ${progress}. ${again}`))
    }
    return { text: `Deleted ${keys}.${this.query.text === '' ? '' : keptText(current)}`, deleted: search }
  }

  #nothingText(counted: Counted): string {
    return `Nothing was deleted, because there are ${this.#describe(counted)}.${keptText(counted)}`
  }

  /**
   * Counts by listing, because the nodes' own count leaves out stale values and cached misses. It uses that count only for
   * a prefix with more than `keysPerCount` keys, which would take long to list. The search is then not done.
   */
  async #count(signal: AbortSignal | undefined, showProgress: (text: string) => void): Promise<Counted> {
    const { search, location } = await this.search(signal)
    const matches: string[] = []
    let count = 0
    while (!search.isDone && !(search.isPrefix && count >= keysPerCount)) {
      await search.step(keysPerCount, this.pageReader(signal), async (keys) => {
        count += keys.length
        if (!search.isPrefix) matches.push(...keys)
      })
      showProgress(`Counting the keys … Found ${countText(count)}.`)
    }
    if (!search.isDone) {
      const { prefix } = search
      const path = cachePath(this.cache, `count?${new URLSearchParams(prefix === '' ? {} : { prefix })}`)
      count = Math.max(count, (await this.#live.ask<{ count: number }>('GET', path, undefined, signal)).count)
    }
    return { search, location, count, matches }
  }

  #clear(prefix: string): Promise<unknown> {
    if (prefix === '') return this.#live.ask('POST', '/entries/clear', { cache: this.cache })
    return this.#live.ask('DELETE', cachePath(this.cache, `keys?${new URLSearchParams({ prefix })}`))
  }

  #describe({ count, search: { isDone: isExact } }: Counted): string {
    const { by, text } = this.query
    const keys = count === 0 ? 'no keys' : `${isExact ? '' : 'at least '}${plural(count, 'key')}`
    if (text === '' && !isExact) return `all keys (at least ${countText(count)}) in cache “${this.cache}”`
    if (text === '') return `${count > 1 ? 'all ' : ''}${keys} in cache “${this.cache}”`
    const quoted = nameText(text.slice(0, quotedChars)) + (text.length > quotedChars ? '…' : '')
    return `${keys} ${by === 'prefix' ? 'starting with' : 'matching'} “${quoted}” in cache “${this.cache}”`
  }
}

/** Returns a sentence, after a space, about the keys that a search could not judge, if there are any. */
export function skippedNote({ skipped }: KeySearch): string {
  return skipped === 0 ? '' : ` ${skippedText(skipped)}.`
}

function keptText({ search, location }: Counted): string {
  return `${location.groups ? ' Redis keys inside groups were not searched.' : ''}${skippedNote(search)}`
}
