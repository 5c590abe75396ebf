/** Reads script settings from environment variables, which are passed to k6 as `-e NAME=value`. */

/** The nodes' client URLs, from the comma-separated NODES setting. One URL is enough to discover the others. */
export const nodes: readonly string[] = text('NODES', 'http://127.0.0.1:7001')
  .split(',')
  .map((url) => url.trim().replace(/\/+$/, ''))

/** Reads a string setting. An empty value counts as unset. */
export function text(name: string, defaultValue: string): string {
  return __ENV[name] || defaultValue
}

/** Reads a setting that must be a positive integer. */
export function positiveInteger(name: string, defaultValue: number): number {
  const value = Number(text(name, String(defaultValue)))
  if (!Number.isSafeInteger(value) || value < 1) throw new Error(`${name} must be an integer of at least 1`)
  return value
}

/** Reads a setting that must be one of `words`. The first word is the default. */
export function oneOf<const Word extends string>(name: string, words: readonly [Word, ...Word[]]): Word {
  const value = text(name, words[0])
  const word = words.find((candidate) => candidate === value)
  if (word === undefined) throw new Error(`${name} must be one of ${words.join(', ')}`)
  return word
}
