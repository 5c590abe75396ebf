/** Messages in RESP. A subscriber gets them and its confirmations as arrays in RESP2, and as push messages in RESP3. */
import { checkPublication, type Publication } from '../../pubsub/message.ts'
import type { MessageFormat } from '../../pubsub/outboxes.ts'
import type { Protocol } from './reply.ts'
import { latin1Of, type Request } from './request.ts'

/** Returns the message of a `PUBLISH` or `SPUBLISH`. Throws if its channel or its payload is too large. */
export function publicationOf(request: Request, isSharded: boolean): Publication {
  const publication = redisPublication(latin1Of(request.borrow(1)), latin1Of(request.borrow(2)), isSharded)
  checkPublication(publication)
  return publication
}

export function redisPublication(channel: string, payload: string, isSharded: boolean): Publication {
  return { channel, payload, contentType: '', isSharded, publisher: 0, term: 0 }
}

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
