/** The keys that a search selects in a cache: how they are listed, counted and deleted. */
import { countText, plural } from '../../output/format.ts'
import type { KeyLocation } from '../key-location.ts'
import { type KeyPage, type KeyQuery, KeySearch } from '../key-search.ts'
import { failWith } from './actions.ts'
import { visibleText } from './key-links.ts'
import { cachePath, type Live } from './live.ts'

const keysPerCount = 10_000
const keysPerDelete = 500
/** The number of characters of a search that a question or a message quotes. */
const quotedChars = 200

/** Where a key is stored. `groups` is undefined if the page cannot see the cache's settings. */
export type Location = KeyLocation & { readonly groups: boolean | undefined }

/** Returns the stored forms of a key, and whether its cache groups by hash tag. Rejects for an invalid cache name. */
export async function locate(live: Live, cache: string, key: string, signal?: AbortSignal): Promise<Location> {
  const location = await live.ask<KeyLocation>('POST', '/entries/locate', { cache, key }, signal)
  const contents = live.picture?.contents
  const settings = contents?.caches.find(({ name }) => name === cache)?.settings
  const isKnown = settings !== undefined || contents?.truncated === false
  return { ...location, groups: location.alwaysGroups || (isKnown ? settings?.groupByHashTag === true : undefined) }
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
  async search(signal?: AbortSignal): Promise<{ search: KeySearch; location: Location }> {
    const { by, text } = this.query
    const location = await locate(this.#live, this.cache, text, signal)
    return { search: new KeySearch({ by, text: by === 'prefix' ? location.key : text }), location }
  }

  pageReader(signal?: AbortSignal): (query: URLSearchParams) => Promise<KeyPage> {
    return (query) => this.#live.ask('GET', cachePath(this.cache, `keys?${query}`), undefined, signal)
  }

  /**
   * Counts the keys, asks the user, and deletes them. Returns what has happened, and the search if it has deleted keys.
   * The nodes clear a prefix in one call, but the matches of a pattern are deleted by name.
   */
  async delete(showProgress: (text: string) => void): Promise<{ text: string; deleted?: KeySearch }> {
    const { search, location, count, matches } = await this.#count(showProgress).catch(failWith('Nothing was deleted.'))
    const kept = location.groups ? ' Redis keys inside groups were not searched.' : ''
    if (count === 0) return { text: `Nothing was deleted, because there are ${this.#describe(0)}.${kept}` }
    const groups = location.groups ? ' A group counts as one key, and all Redis keys in it are deleted with it.' : ''
    if (!confirm(`Delete ${this.#describe(count)}?${groups}`)) return { text: 'Nothing was deleted.' }
    const again = 'Select Delete matching keys again to delete the rest.'
    if (search.isPrefix) {
      showProgress(`Deleting ${this.#describe(count)} …`)
      await this.#clear(search.prefix).catch(failWith(`The delete failed, and may have removed some keys. ${again}`))
    }
    for (let done = 0; done < matches.length; done += keysPerDelete) {
      const progress = `${countText(done)} of ${plural(count, 'key')}`
      showProgress(`Deleted ${progress} so far …`)
      await this.#live
        .ask('POST', '/entries/delete', { cache: this.cache, keys: matches.slice(done, done + keysPerDelete) })
        .catch(failWith(`The delete stopped after at least ${progress}. ${again}`))
    }
    return { text: `Deleted ${this.#describe(count)}.${this.query.text === '' ? '' : kept}`, deleted: search }
  }

  /** Counts by listing, because the nodes' own count leaves out stale values and cached misses. */
  async #count(showProgress: (text: string) => void) {
    const { search, location } = await this.search()
    const matches: string[] = []
    let count = 0
    while (!search.isDone) {
      await search.step(keysPerCount, this.pageReader(), async (keys) => {
        count += keys.length
        if (!search.isPrefix) matches.push(...keys)
      })
      showProgress(`Counting the keys … Found ${countText(count)}.`)
    }
    return { search, location, count, matches }
  }

  /** The SDK would widen a very long prefix to keys that were not counted, so a prefix goes straight to a node. */
  #clear(prefix: string): Promise<unknown> {
    if (prefix === '') return this.#live.ask('POST', '/entries/clear', { cache: this.cache })
    return this.#live.ask('DELETE', cachePath(this.cache, `keys?${new URLSearchParams({ prefix })}`))
  }

  #describe(count: number): string {
    const { by, text } = this.query
    const keys = count === 0 ? 'no keys' : plural(count, 'key')
    if (text === '') return `${count > 1 ? 'all ' : ''}${keys} in cache “${this.cache}”`
    const quoted = visibleText(text.slice(0, quotedChars)) + (text.length > quotedChars ? '…' : '')
    return `${keys} ${by === 'prefix' ? 'starting with' : 'matching'} “${quoted}” in cache “${this.cache}”`
  }
}
