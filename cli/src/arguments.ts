/** Helpers for defining commands: argument parsers and the examples in `--help`. Parser errors become usage errors. */
import { InvalidArgumentError } from 'commander'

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

/** Formats the example command lines that open a command's `--help`. */
export function examples(...lines: string[]): string {
  return ['Examples:', ...lines.map((line) => `  ${line}`), ''].join('\n')
}
