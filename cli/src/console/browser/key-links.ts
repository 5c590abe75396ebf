/** Shows the names of caches and keys, and links them to the Keys view. */
import type { KeyQuery } from '../key-search.ts'
import { nameText } from '../name-text.ts'
import { el } from './elements.ts'
import type { Wanted } from './live.ts'

/** A button shows a name of up to this many characters whole. */
const wholeCharsMax = 128
/** The number of characters at the end of a longer name that stay visible. */
const endChars = 20

/** Escapes the characters that would be invisible or reorder a value or a sentence. A name needs `nameText` instead. */
export function visibleText(text: string): string {
  return text.replace(text.trim() === '' ? /\s/g : /[\p{Cc}\p{Bidi_Control}\uf700\uf780-\uf7ff]/gu, nameText)
}

export function keyButton(name: string, click: () => void): HTMLElement {
  const text = nameText(name)
  const button = el('button', { type: 'button', class: 'plain key', title: text, click }, text)
  const characters = [...text]
  if (characters.length <= wholeCharsMax) return button
  const [start, end] = [characters.slice(0, -endChars).join(''), characters.slice(-endChars).join('')]
  button.replaceChildren(el('span', { class: 'cut' }, start), end)
  button.ariaLabel = text
  return button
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
