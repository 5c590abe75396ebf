/** Warns of arguments and results that are valid, but almost never intended. */
import type { Events } from './events.ts'

type Warner = Pick<Events, 'warn'>

const blockBody = /^(async\s*)?(function\b[^(]*\([^()]*\)|(\([^()]*\)|\w+)\s*=>)\s*\{\s*[^\s}]/

export function warnOfMistake(events: Warner, kind: string, message: string): void {
  events.warn('RINGHOLD_LIKELY_MISTAKE', message, kind)
}

export function checkWrittenKey(events: Warner, key: string): void {
  if (!key.includes('[object ') || !/\[object (Object|Promise)]/.test(key)) return
  const text = `The key ${JSON.stringify(key.slice(0, 80))} was built from an object, so all objects share it. Build it from an ID.`
  warnOfMistake(events, 'object in key', text)
}

/** Checks a function that has returned undefined, which is a mistake if it can never return anything else. */
export function checkReturns(events: Warner, method: 'update' | 'getOrSet', given: unknown): void {
  const source = Function.prototype.toString.call(given)
  if (blockBody.test(source) && !/return|\[native code]/.test(source))
    warnOfMistake(
      events,
      `${method} without return`,
      `The function of \`${method}\` has no \`return\`, so nothing was stored. Return the value.`,
    )
}

export function checkUpdated(events: Warner, before: unknown, after: unknown): void {
  if (typeof before === 'object' && before !== null && typeof after === 'number')
    warnOfMistake(
      events,
      'number for object',
      'The function of `update` replaced an object with a number, as `(list) => list.push(item)` does. Return the whole value.',
    )
}
