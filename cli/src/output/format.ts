/** Formats numbers for the CLI and the console, and parses durations. Neither depends on the machine's locale. */

const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']

/** Formats a count with commas as thousands separators. Integers avoid `Intl`, whose first use slows every command. */
export function countText(count: number): string {
  return Number.isSafeInteger(count) ? String(count).replace(/\B(?=(\d{3})+$)/g, ',') : count.toLocaleString('en-US')
}

/** Formats a byte count in binary units (KiB, MiB, …), rounded to three significant digits. */
export function bytesText(bytes: number): string {
  let value = bytes
  let unit = 0
  while (value >= 1023.5 && unit < units.length - 1) {
    value /= 1024
    unit++
  }
  const digits = unit === 0 || value >= 99.95 ? 0 : value >= 9.995 ? 1 : 2
  return `${value.toFixed(digits)} ${units[unit]}`
}

/** Formats a ratio as a percentage: 1.034 becomes "103.4 %". */
export function percentText(ratio: number): string {
  return `${(ratio * 100).toFixed(1)} %`
}

/** Formats a duration in milliseconds as seconds: 1234 becomes "1.23 s". */
export function secondsText(ms: number): string {
  return `${(ms / 1000).toFixed(2)} s`
}

/** The units of a duration and their lengths in milliseconds, largest first. */
const durationUnits = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1_000],
  ['ms', 1],
] as const

/** Formats whole milliseconds in the notation that options such as `--ttl` accept: 90_000 becomes "1m30s". */
export function durationText(ms: number): string {
  let left = ms
  let text = ''
  for (const [unit, size] of durationUnits) {
    if (left >= size) text += `${Math.floor(left / size)}${unit}`
    left %= size
  }
  return text || '0s'
}

const unitMs = new Map<string, number>([...durationUnits, ['min', 60_000]])

/** Parses a duration such as `500ms`, `1.5h` or `1m30s` into milliseconds. Returns NaN for any other text. */
export function parseDuration(text: string): number {
  const part = /\s*(\d{1,15}(?:\.\d{1,15})?)\s*([a-z]+)\s*/giy
  let [ms, parsedChars] = [0, 0]
  for (const [whole, count, unit = ''] of text.matchAll(part)) {
    ms += Number(count) * (unitMs.get(unit.toLowerCase()) ?? Number.NaN)
    parsedChars += whole.length
  }
  return text !== '' && parsedChars === text.length ? Math.round(ms) : Number.NaN
}

/** Formats a latency in milliseconds, rounded to three significant digits: 0.1234 becomes "0.123 ms". */
export function latencyText(ms: number): string {
  return `${countText(Number(ms.toPrecision(3)))} ms`
}

/** Formats a count with its noun in the singular or plural: "1 node", "2 nodes". */
export function plural(count: number, noun: string, many = `${noun}s`): string {
  return `${countText(count)} ${count === 1 ? noun : many}`
}

/** Maximum number of names in a sentence. Further ones are only counted. */
const namesMax = 3

/** Formats a list of names: "a, b, c and 2 more". */
export function listText(all: readonly string[]): string {
  const names = all.slice(0, namesMax)
  if (all.length > namesMax) names.push(`${all.length - namesMax} more`)
  const last = names.pop()
  return `${names.length > 0 ? `${names.join(', ')} and ` : ''}${last}`
}
