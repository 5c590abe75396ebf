/** Helpers for defining commands: argument parsers and the examples in `--help`. Parser errors become usage errors. */
import { InvalidArgumentError, Option } from 'commander'
import { durationText, parseDuration } from './output/format.ts'

/** Returns an argument parser that accepts an integer from `min` to `max`, inclusive. */
export function integerInRange(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = Number(text)
    if (/^\d{1,15}$/.test(text) && value >= min && value <= max) return value
    throw new InvalidArgumentError(`Expected an integer from ${min} to ${max}.`)
  }
}

/** Returns a case-insensitive argument parser that accepts one of `words`, which must be in upper case. */
export function oneOf<T extends string>(words: readonly T[]): (text: string) => T {
  return (text) => {
    const word = words.find((candidate) => candidate === text.toUpperCase())
    if (word !== undefined) return word
    throw new InvalidArgumentError(`Expected one of ${words.join(', ')}.`)
  }
}

/**
 * The option `--NAME <duration>`, which sets the same value as `--NAME-ms <ms>`. The unit is required, because users of
 * Redis would read a bare number as seconds, and users of the SDK as milliseconds.
 */
export class DurationOption extends Option {
  constructor(name: string, { minMs = 1, maxMs }: { readonly minMs?: number; readonly maxMs: number }) {
    super(`--${name} <duration>`, `like --${name}-ms, but with a unit: ms, s, m, h or d, as in 30s or 1m30s`)
    this.argParser((text) => {
      const ms = parseDuration(text)
      if (ms >= minMs && ms <= maxMs) return ms
      throw new InvalidArgumentError(
        Number.isNaN(ms)
          ? 'Expected a duration with a unit, such as 500ms, 60s, 5m, 2h or 7d.'
          : `Expected a duration from ${durationText(minMs)} to ${durationText(maxMs)}.`,
      )
    })
  }

  override attributeName(): string {
    return `${super.attributeName()}Ms`
  }
}

/** An argument parser that collects the values of an option which can be repeated. */
export function repeated(text: string, earlier: readonly string[] = []): string[] {
  return [...earlier, text]
}

/** Returns a warning if a tag has a comma, which separates tags in HTTP but not here. */
export function tagListWarning(tags: readonly string[] = []): string | undefined {
  const list = tags.find((tag) => tag.includes(','))
  return list && `${JSON.stringify(list)} is one tag, including its comma; pass several tags separately`
}

/** Formats the example command lines that open a command's `--help`. */
export function examples(...lines: string[]): string {
  return ['Examples:', ...lines.map((line) => `  ${line}`), ''].join('\n')
}
