/** Shows the names of caches and keys, and links them to the Keys view. */
import type { KeyQuery } from '../key-search.ts'
import { el } from './elements.ts'
import type { Wanted } from './live.ts'

/**
 * Escapes the characters of a user's text that would be invisible or reorder the text. The nodes store a byte of a binary
 * key as the private-use character U+F700 + byte, which is shown as that byte. Spaces are
 * escaped only if the text has nothing else.
 */
export function visibleText(text: string): string {
  const invisible = text.trim() === '' ? /\s/g : /[\p{Cc}\p{Bidi_Control}\uf700\uf780-\uf7ff]/gu
  return text.replace(invisible, (character) => {
    const hex = character.charCodeAt(0).toString(16).padStart(4, '0')
    return /[\uf780-\uf7ff]/.test(character) ? `\\x${hex.slice(2)}` : `\\u${hex}`
  })
}

export function keyButton(name: string, click: () => void): HTMLElement {
  const text = visibleText(name)
  return el('button', { type: 'button', class: 'plain key', title: text, click }, text)
}

/** Creates a button that opens a cache or a key in the Keys view. */
export function keysLink(wanted: Wanted): HTMLElement {
  return keyButton(wanted.key ?? wanted.cache, () => {
    location.hash = keysFragmentOf({ ...wanted, query: { by: 'prefix', text: wanted.key ?? '' } })
  })
}

/** All that the address says about the Keys view: the cache, the search and the key in the editor. */
type KeysAddress = Wanted & { readonly query: KeyQuery }

/** Returns the URL fragment of the Keys view, such as `#keys?cache=shop&prefix=cart&key=cart:1`. */
export function keysFragmentOf({ cache, query: { by, text }, key }: KeysAddress): string {
  const search = (text !== '' || by === 'pattern') && { [by]: text }
  return `#keys?${new URLSearchParams({ cache, ...search, ...(key !== undefined && { key }) })}`
}

/** Reverses `keysFragmentOf`. */
export function wantedIn(fragment: string): KeysAddress {
  const fields = new URLSearchParams(fragment.slice('#keys'.length))
  const by = fields.has('pattern') ? 'pattern' : 'prefix'
  const query: KeyQuery = { by, text: fields.get(by) ?? '' }
  return { cache: fields.get('cache') || 'default', query, key: fields.get('key') || undefined }
}
