/** Shows the names of caches and keys, and links them to the Keys view. */
import { el } from './elements.ts'
import type { Wanted } from './live.ts'

/** Escapes control and bidirectional characters in a user's text, which would be invisible or reorder the text. */
export function visibleText(text: string): string {
  return text.replace(
    /[\p{Cc}\p{Bidi_Control}]/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

export function keyButton(name: string, click: () => void): HTMLElement {
  const text = visibleText(name)
  return el('button', { type: 'button', class: 'plain key', title: text, click }, text)
}

/** Creates a button that opens a cache or a key in the Keys view. */
export function keysLink(wanted: Wanted): HTMLElement {
  return keyButton(wanted.key ?? wanted.cache, () => {
    location.hash = keysFragmentOf(wanted)
  })
}

/** Returns the URL fragment of a cache or a key, such as `#keys?cache=shop&key=cart`. */
export function keysFragmentOf({ cache, key }: Wanted): string {
  const query = String(
    new URLSearchParams({ ...(cache !== 'default' && { cache }), ...(key !== undefined && { key }) }),
  )
  return query === '' ? '#keys' : `#keys?${query}`
}

/** Reverses `keysFragmentOf`. */
export function wantedIn(fragment: string): Wanted {
  const query = new URLSearchParams(fragment.slice('#keys'.length))
  return { cache: query.get('cache') || 'default', key: query.get('key') || undefined }
}
