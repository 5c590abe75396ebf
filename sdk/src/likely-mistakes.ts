/** Warns of arguments and results that are valid, but almost never intended. */
import type { Events } from './events.ts'

type Warner = Pick<Events, 'warn'>

function warnOfMistake(events: Warner, kind: string, message: string): void {
  events.warn('RINGHOLD_LIKELY_MISTAKE', message, kind)
}

export function checkWrittenKey(events: Warner, key: string): void {
  if (!key.includes('[object ') || !/\[object (Object|Promise)]/.test(key)) return
  const text = `The key ${JSON.stringify(key.slice(0, 80))} was built from an object, so all objects share it. Build it from an ID.`
  warnOfMistake(events, 'object in key', text)
}

export function checkUpdated(events: Warner, before: unknown, after: unknown): void {
  if (typeof before === 'object' && before !== null && typeof after === 'number')
    warnOfMistake(
      events,
      'number for object',
      'The function of `update` replaced an object with a number, as `(list) => list.push(item)` does. Return the whole value.',
    )
}
