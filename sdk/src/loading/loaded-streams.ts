/** Closes the streams that the loader of one call has returned, unless its caller receives them. */
import type { Readable } from 'node:stream'
import { types } from 'node:util'
import { isObject } from '../codecs/formats.ts'
import { hasPipe, isAsyncIterable, isPlain, isStream } from '../codecs/streams.ts'

/** The streams that a caller has received. Another call's loader may return one of them again. */
const received = new WeakSet<object>()

export class LoadedStreams {
  /** Each stream, with the value that its caller would get. The two differ if a schema transforms the stream. */
  #offered: [stream: object, value: unknown][] | undefined
  #hasEnded = false

  /** Takes charge of a loaded stream. A nested stream is never closed, because it may be a socket that is in use. */
  add(stream: unknown, value?: unknown): void {
    if (typeof stream !== 'object' || stream === null) return
    this.#offered ??= []
    this.#offered.push([stream, value])
    if (this.#hasEnded) this.end([])
  }

  /** Ends the call, which returns `values`. Its other streams are closed, and so are those that arrive later. */
  end(values: Iterable<unknown>): void {
    this.#hasEnded = true
    if (this.#offered === undefined) return
    const offered = this.#offered.splice(0)
    const returned = new Set(values)
    for (const [stream, value] of offered) if (value !== undefined && returned.has(value)) received.add(stream)
    for (const [stream] of offered) if (!received.has(stream)) closeStream(stream)
  }
}

/** Keeps the streams in a loader's result from ending the process when they fail. Returns whether there are any. */
export function muteStreams(result: unknown): boolean {
  const streams = streamsIn(result)
  for (const stream of streams) muteStream(stream)
  return streams.length > 0
}

/**
 * Returns the streams that a value is, or hands to its reader. Nested class instances are not searched, because a
 * model or a request may lead to the sockets of its client.
 */
function streamsIn(value: unknown): object[] {
  const streams: object[] = []
  const seen = new Set<object>()
  // The size of the stack ends the search of a value whose getters or proxies return new objects forever.
  const search = (member: unknown): void => {
    if (!isObject(member) || seen.has(member)) return
    seen.add(member)
    if (isReadable(member) || (member === value && isStream(member))) streams.push(member)
    for (const inner of membersOf(member, member === value)) search(inner)
  }
  try {
    search(value)
  } catch {
    // The search must not fail a call that would succeed without it, as the error of a getter would.
  }
  return streams
}

function membersOf(holder: object, isWhole: boolean): Iterable<unknown> {
  if (Array.isArray(holder) || types.isMap(holder) || types.isSet(holder)) return holder
  return !ArrayBuffer.isView(holder) && (isWhole || isPlain(holder)) ? Object.values(holder) : []
}

/** Returns whether an object can be read as a stream, whatever fields it has. A Response can, until its body is used. */
function isReadable(value: object): boolean {
  return isAsyncIterable(value) || (value as { readonly bodyUsed?: unknown }).bodyUsed === false
}

/** Keeps a failing Node.js stream from ending the process. Its listeners, `pipeline` and `for await` still fail. */
export function muteStream(value: object): void {
  try {
    if (hasPipe(value)) (value as Readable).on('error', ignore)
  } catch {
    // An object that only resembles a stream must not fail its load.
  }
}

/** Closes a Node.js or web stream, the body of a Response, or a model client's stream, unless it is being read. */
function closeStream(value: object): void {
  try {
    const { body, bodyUsed, controller } = value as Partial<Response> & { readonly controller?: unknown }
    const web = bodyUsed === false ? body : (value as ReadableStream)
    if (hasPipe(value)) {
      if ((value as Readable).listenerCount('data') === 0) (value as Readable).destroy()
    } else if (typeof web?.getReader === 'function') web.cancel().catch(ignore)
    // A model client's stream that emits events reads itself, and would report an abort as an unhandled rejection.
    else if (controller instanceof AbortController && isStream(value) && !('on' in value)) controller.abort()
  } catch {
    // No caller is left to get the error.
  }
}

function ignore(): void {}
