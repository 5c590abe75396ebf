/** The classes of the standard library that `typedJson` stores as text: the Temporal types, URL and RegExp. */
import { types } from 'node:util'

const dateKinds = ['Instant', 'ZonedDateTime', 'PlainDate', 'PlainDateTime', 'PlainYearMonth', 'PlainMonthDay'] as const
export const standardKinds = [...dateKinds, 'PlainTime', 'Duration', 'URL', 'RegExp'] as const
export type StandardKind = (typeof standardKinds)[number]

const temporalKinds = new Map(standardKinds.slice(0, -2).map((kind) => [`Temporal.${kind}` as unknown, kind]))
const fractions = ['milliseconds', 'microseconds', 'nanoseconds']
const durationUnits = ['years', 'months', 'weeks', 'days', 'hours', 'minutes', 'seconds', ...fractions]

/** Returns the kind of such an object, even for a subclass, a polyfill or an object from another realm. */
export function standardKindOf(value: object): StandardKind | undefined {
  if (types.isRegExp(value)) return 'RegExp'
  const tag = Symbol.toStringTag in value ? value[Symbol.toStringTag] : undefined
  return tag === 'URL' && URL.canParse(String(value)) ? tag : temporalKinds.get(tag)
}

/** Returns the content of an object's tag, from which `standardValueOf` restores an equal object. */
export function standardContentOf(kind: StandardKind, value: object): unknown {
  const fields = value as Record<string, string>
  if (kind === 'RegExp') return `/${fields.source}/${fields.flags}`
  // The usual text rounds the offset to minutes, and some time zones once had seconds.
  if (kind === 'ZonedDateTime') return String(value).replace(/[+-]\d\d:\d\d(?=\[)/, fields.offset as string)
  // The text of 1,500 milliseconds would come back as one second and 500 milliseconds.
  if (kind === 'Duration' && fractions.some((unit) => Math.abs(Number(fields[unit])) >= 1_000))
    return Object.fromEntries(durationUnits.filter((unit) => fields[unit]).map((unit) => [unit, fields[unit]]))
  return String(value)
}

/** Returns whether a name is that of a Temporal type, and this runtime has no Temporal. */
export function isMissingKind(name: string): boolean {
  return temporalKinds.has(`Temporal.${name}`) && !('Temporal' in globalThis)
}

/** Restores an object from the content of its tag. Throws if that is malformed. */
export function standardValueOf(kind: StandardKind, content: unknown): object {
  if (typeof content !== 'string' && kind !== 'Duration') throw new TypeError('its content is not a string')
  if (kind === 'URL') return new URL(content as string)
  // The stored offset wins, because the rules of a time zone can differ between processes.
  if (kind !== 'RegExp') return Reflect.get(globalThis, 'Temporal')[kind].from(content, { offset: 'use' })
  const [, source, flags] = /^\/(.+)\/(\w*)$/s.exec(content as string) ?? []
  if (source === undefined) throw new TypeError('its content is not a pattern between slashes')
  return new RegExp(source, flags)
}
