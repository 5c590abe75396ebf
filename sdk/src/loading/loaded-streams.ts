/** Closes the streams that the loader of one call has returned, unless its caller receives them. */
import { streamsIn } from '../codecs/members.ts'
import { closeStream, muteStream } from '../codecs/streams.ts'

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
