/** Masks the credentials of a command line in an error that repeats one of its arguments. */
import { withoutCredentials } from '@ringhold/sdk/internal/protocol'

/** Returns `message` without access tokens, and without the user, password and query of each URL in `words`. */
export function withoutSecrets(message: string, words: readonly string[]): string {
  const urls = words
    .flatMap((word) => /(?<=:\/\/).+/s.exec(word) ?? [])
    .filter((url) => withoutCredentials(url) !== url)
  let [shown, rest] = ['', message]
  // A URL that was resolved as a path has only one slash after its scheme.
  for (let scheme = /:\/\/?/.exec(rest); scheme !== null; scheme = /:\/\/?/.exec(rest)) {
    const start = scheme.index + scheme[0].length
    const { url, length } = longestQuoteOf(urls, rest.slice(start))
    shown += rest.slice(0, start) + withoutCredentials(url)
    rest = rest.slice(start + length)
  }
  return (shown + rest).replace(/rh_[\w-]{20,}/g, '***')
}

/**
 * Returns the URL with which `text` starts, and its length there. A message may escape a URL as JSON, or shorten it
 * before the `@` that would show where its password ends.
 */
function longestQuoteOf(urls: readonly string[], text: string): { url: string; length: number } {
  let longest = { url: '', length: 0 }
  for (const url of urls)
    for (const form of [url, JSON.stringify(url).slice(1, -1)]) {
      let length = 0
      while (length < form.length && form[length] === text[length]) length++
      const isQuoted = length === form.length || text[length] === '"' || text[length] === '…'
      if (isQuoted && length > longest.length) longest = { url, length }
    }
  return longest
}
