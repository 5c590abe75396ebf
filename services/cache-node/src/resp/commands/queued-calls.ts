/**
 * The commands that `MULTI` has queued. Small ones are packed into shared buffers, because as objects they would take
 * several times their size.
 */
import { FrameWriter } from '@ringhold/sdk/protocol'
import { readRequest, writeRequest } from '../wire/program.ts'
import { Request } from '../wire/request.ts'
import { Call, type ClientState, type Command } from './command.ts'

/** Requests below this size are packed into shared buffers, which grow to four times this size. */
const largeBytes = 16_384
const firstBufferBytes = 256
/** The heap memory of a queued command, apart from its arguments. */
const overheadBytes = 32

export class QueuedCalls {
  readonly #client: ClientState
  readonly #commands: Command[] = []
  readonly #caches: string[] = []
  /** For each command, either its request object or the shared buffer that it is packed into, at `#offsets[index]`. */
  readonly #requests: (Request | Uint8Array)[] = []
  readonly #offsets: number[] = []
  #writer = new FrameWriter(0)

  constructor(client: ClientState) {
    this.#client = client
  }

  get length(): number {
    return this.#commands.length
  }

  /** Queues a call, and returns the memory that it takes, in bytes. */
  add({ command, cache, request }: Call): number {
    this.#commands.push(command)
    this.#caches.push(cache)
    if (request.memoryBytes >= largeBytes) {
      this.#requests.push(request)
      this.#offsets.push(0)
      return request.memoryBytes
    }
    let bytes = 4
    for (let index = 0; index < request.count; index++) bytes += 4 + request.lengthOf(index)
    const capacity = this.#writer.buffer.length
    if (this.#writer.length + bytes > capacity)
      this.#writer = new FrameWriter(Math.max(bytes, firstBufferBytes, Math.min(2 * capacity, 4 * largeBytes)))
    this.#requests.push(this.#writer.buffer)
    this.#offsets.push(this.#writer.length)
    writeRequest(this.#writer, request)
    return bytes + overheadBytes
  }

  commandAt(index: number): Command {
    return this.#commands[index] as Command
  }

  callAt(index: number): Call {
    const kept = this.#requests[index] as Request | Uint8Array
    const request = kept instanceof Request ? kept : readRequest(kept, this.#offsets[index] as number)
    return new Call(this.commandAt(index), request, this.#client, this.#caches[index] as string)
  }
}
