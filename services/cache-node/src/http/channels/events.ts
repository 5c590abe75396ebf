/**
 * Formats the server-sent events of a subscription. The data of an event is always one line of JSON, so no message can
 * end its event or start another.
 *
 *      id: 1
 *      event: subscribed
 *      data: {"channels":["news"],"patterns":[]}
 *
 *      data: {"channel":"news","contentType":"text/plain","text":"Hello"}
 *
 *      event: gap
 *      data: {}
 *
 * Names and events are binary strings, with one character per byte.
 */
import { isUtf8 } from 'node:buffer'
import { reconnectFields } from '../../net/retry-later.ts'
import type { MessageFormat } from '../../pubsub/outboxes.ts'

/** The names that one request subscribes to. */
export interface Names {
  readonly channels: readonly string[]
  readonly patterns: readonly string[]
}

export const gapEvent = 'event: gap\ndata: {}\n\n'
export const heartbeat = ':\n\n'

export function subscribedEvent({ channels, patterns }: Names): string {
  const names = { channels: channels.map(textOf), patterns: patterns.map(textOf) }
  return `${reconnectFields}event: subscribed\ndata: ${jsonOf(names)}\n\n`
}

/** Matches the control characters that mark a message as binary. In JSON, each of them would take six bytes. */
const binaryMark = /[^\P{Cc}\t\n\r]/u

/** The head opens the event's JSON object, and the body closes it. */
export const messageFormat: MessageFormat = {
  head({ channel, contentType }, pattern) {
    const name = Buffer.from(channel, 'latin1')
    const fields = jsonOf({
      channel: name.toString(),
      channelBase64: isUtf8(name) ? undefined : name.toString('base64'),
      pattern: pattern === undefined ? undefined : textOf(pattern),
      contentType: contentType || undefined,
    })
    return `data: ${fields.slice(0, -1)},`
  },
  body({ payload }) {
    const bytes = Buffer.from(payload, 'latin1')
    const text = isUtf8(bytes) ? bytes.toString() : undefined
    const content = text === undefined || binaryMark.test(text) ? { base64: bytes.toString('base64') } : { text }
    return `${jsonOf(content).slice(1)}\n\n`
  },
}

function textOf(name: string): string {
  return Buffer.from(name, 'latin1').toString()
}

/** Also escapes the characters that JSON allows, but that terminals execute or that some clients take for line breaks. */
function jsonOf(value: object): string {
  const json = JSON.stringify(value).replace(
    /[\x7f-\x9f\u2028\u2029]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
  return Buffer.from(json).toString('latin1')
}
