/**
 * A long reply that starts with its size, so that all of it is held until its end is known. It takes the same memory
 * as the connection's requests until it has been written, and may therefore be as large as one request.
 */

import { CommandError } from '../../operations/wire/errors.ts'
import { noReply, Raw, type Reply } from '../../operations/wire/reply.ts'
import { latin1Of } from '../../operations/wire/request.ts'
import { countCopiedBytes } from '../../runtime/tuning/buffer-garbage.ts'
import { free } from '../../runtime/tuning/free.ts'
import { Barrier, type Part, Sequence } from '../execution/steps.ts'
import { requestBytesMax } from '../wire/parser.ts'
import type { ClientState } from './command.ts'

/** The reply should be added in chunks of about this size. It is written in the same chunks. */
export const chunkBytes = 16_384

/** Adds the chunks of a reply, and returns the parts that precede them. */
export type Build = (step: Barrier) => Promise<Reply>

export class BuiltReply {
  /** The size of the chunks that are held. */
  bytes = 0
  /** The chunks are kept outside the heap, which would not shrink soon afterwards. */
  readonly #chunks: Uint8Array[] = []
  readonly #memory: ClientState['workingMemory']
  readonly #advice: string

  /** `advice` tells the client what to do if the reply is too large. */
  constructor(client: ClientState, advice: string) {
    this.#memory = client.workingMemory
    this.#advice = advice
  }

  /** Resolves when the connection may hold this many further bytes. */
  reserve(bytes: number): Promise<void> {
    return this.#memory.grow(this.bytes + bytes)
  }

  /** Adds a chunk of encoded RESP. Throws if the reply becomes too large. */
  add(text: string): void {
    if (this.bytes + text.length > requestBytesMax)
      throw new CommandError(`ERR the list exceeds the reply limit of ${requestBytesMax} bytes; ${this.#advice}`)
    this.#chunks.push(Buffer.alloc(text.length, text, 'latin1'))
    countCopiedBytes(text.length)
    this.bytes += text.length
  }

  /** Returns the steps that build the reply and then send it, followed by `end`. */
  steps(build: Build, end: Reply = noReply): Sequence {
    return new Sequence(this.#parts(build, end))
  }

  *#parts(build: Build, end: Reply): Generator<Part> {
    let head: Reply | undefined
    // This generator resumes only after the barrier has finished, so `head` is set by then unless `build` failed.
    yield new Barrier(async (step) => {
      head = await build(step)
      return noReply
    })
    if (head !== undefined) {
      yield head
      for (let chunk = this.#chunks.shift(); chunk !== undefined; chunk = this.#chunks.shift()) {
        this.#memory.shrink(this.bytes)
        this.bytes -= chunk.length
        const text = latin1Of(chunk)
        free(chunk)
        yield new Raw(text)
      }
      yield end
    }
    this.#memory.shrink(0)
  }
}
