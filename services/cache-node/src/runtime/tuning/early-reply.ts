/**
 * Answers an HTTP request as soon as Node's parser has read its headers, before Node.js creates the request and
 * response objects. That halves the cost of a refusal. The parser still finds the request's end, and discards its body.
 *
 * This replaces a callback of the parser, which is not a public API. If the callback is missing, or a request needs
 * anything that Node.js does for a response, the request takes the normal path.
 */
import type { Socket } from 'node:net'

export interface EarlyReply {
  /** Returns whether any request may get an early reply now. This is all that other requests pay for. */
  isOffered(): boolean
  /** Returns the complete reply to a request, or undefined to leave the request to the server. */
  replyTo(socket: Socket, method: string, url: string): Uint8Array | undefined
}

type OnHeaders = (
  this: Parser,
  major: number,
  minor: number,
  /** Names and values in turn. It is undefined if the parser has passed them on in several parts. */
  fields: string[] | undefined,
  method: number,
  url: string,
  status: unknown,
  reason: unknown,
  isUpgrade: boolean,
  isKeptAlive: boolean,
) => number

interface Parser {
  [callback: number]: OnHeaders | undefined
  readonly constructor: { readonly kOnHeadersComplete?: number }
  readonly socket: Socket
  /** The request that receives the body. */
  incoming: unknown
}

/** The methods by their numbers in llhttp. HEAD is left out, because its reply must have no body. */
const methods = ['DELETE', 'GET', undefined, 'POST', 'PUT']
/** A client that sends Expect may omit its body, and a chunked body's trailers would end up in the next request. */
const unsuitableField = /^(expect|transfer-encoding)$/i

const earlyReplies = new WeakMap<Socket, EarlyReply>()
/** Node.js reuses its parsers for other connections, including those of HTTP clients. */
const hooked = new WeakSet<Parser>()

/** Offers the requests of an HTTP server's connection to `earlyReply` first. */
export function useEarlyReply(socket: Socket, earlyReply: EarlyReply): void {
  const { parser } = socket as { parser?: Parser | null }
  const callback = parser?.constructor.kOnHeadersComplete
  if (!parser || callback === undefined) return
  earlyReplies.set(socket, earlyReply)
  const onHeaders = parser[callback]
  if (onHeaders === undefined || hooked.has(parser)) return
  hooked.add(parser)
  parser[callback] = withEarlyReply(onHeaders)
}

function withEarlyReply(onHeaders: OnHeaders): OnHeaders {
  return function (major, minor, fields, methodNumber, url, status, reason, isUpgrade, isKeptAlive) {
    const { socket } = this
    const method = methods[methodNumber]
    const early = earlyReplies.get(socket)
    const isPlain = method !== undefined && minor === 1 && isKeptAlive && !isUpgrade
    const reply = isPlain && early?.isOffered() && areSuitable(fields) ? early.replyTo(socket, method, url) : undefined
    if (reply === undefined)
      return onHeaders.call(this, major, minor, fields, methodNumber, url, status, reason, isUpgrade, isKeptAlive)
    this.incoming = null
    socket.write(reply)
    return 0
  }
}

function areSuitable(fields: readonly string[] | undefined): boolean {
  if (fields === undefined) return false
  for (let at = 0; at < fields.length; at += 2) if (unsuitableField.test(fields[at] as string)) return false
  return true
}
