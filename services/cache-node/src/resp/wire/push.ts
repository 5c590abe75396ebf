/** Messages in RESP. A subscriber gets them and its confirmations as arrays in RESP2, and as push messages in RESP3. */
import type { Protocol } from '../../operations/wire/reply.ts'
import type { MessageFormat } from '../../pubsub/outboxes.ts'

export function messageFormatOf(protocol: Protocol): MessageFormat {
  return {
    head: ({ channel, isSharded }, pattern) =>
      pattern === undefined
        ? headOf(3, isSharded ? 'smessage' : 'message', protocol) + bulkOf(channel)
        : headOf(4, 'pmessage', protocol) + bulkOf(pattern) + bulkOf(channel),
    body: ({ payload }) => bulkOf(payload),
  }
}

/** Encodes the reply of a command such as `SUBSCRIBE` for one name. `count` is the number of subscriptions after it. */
export function encodeConfirmation(
  command: string,
  name: string | undefined,
  count: number,
  protocol: Protocol,
): string {
  const subject = name !== undefined ? bulkOf(name) : protocol === 3 ? '_\r\n' : '$-1\r\n'
  return `${headOf(3, command, protocol)}${subject}:${count}\r\n`
}

export function bulkOf(text: string): string {
  return `$${text.length}\r\n${text}\r\n`
}

function headOf(length: number, type: string, protocol: Protocol): string {
  return `${protocol === 3 ? '>' : '*'}${length}\r\n${bulkOf(type)}`
}
