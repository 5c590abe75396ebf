/**
 * The commands that `MULTI` has queued. Small ones are packed into shared buffers, because as objects they would take
 * several times their size.
 */
import { FrameWriter } from '@ringhold/sdk/protocol'
import { allocateManual } from '../../runtime/tuning/free.ts'
import { readRequest, writeRequest } from '../wire/program.ts'
import { largeRequestBytes, Request } from '../wire/request.ts'
import { Call, type ClientState, type Command } from './command.ts'

/** The sizes of the first and of the largest shared buffer. */
const firstBufferBytes = 256
const lastBufferBytes = 65_536
/** The heap memory of a queued command, apart from its arguments. */
const overheadBytes = 32

export class QueuedCalls {
  readonly #client: ClientState
  readonly #commands: Command[] = []
  readonly #caches: string[] = []
  /** For each command, either its request object or the shared buffer that it is packed into, at `#offsets[index]`. */
  readonly #requests: (Request | Uint8Array)[] = []
  readonly #offsets: number[] = []
  readonly #writer = new FrameWriter(0)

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
    if (request.memoryBytes >= largeRequestBytes) {
      this.#requests.push(request)
      this.#offsets.push(0)
      return request.memoryBytes
    }
    let bytes = 4
    for (let index = 0; index < request.count; index++) bytes += 4 + request.lengthOf(index)
    if (this.#writer.length + bytes > this.#writer.buffer.length) this.#addBuffer(bytes)
    this.#requests.push(this.#writer.buffer)
    this.#offsets.push(this.#writer.length)
    writeRequest(this.#writer, request)
    return bytes + overheadBytes
  }

  #addBuffer(bytes: number): void {
    const writer = this.#writer
    const size = Math.max(bytes, firstBufferBytes, Math.min(2 * writer.buffer.length, lastBufferBytes))
    writer.buffer = allocateManual(size)
    writer.length = 0
    if (size >= largeRequestBytes) this.#client.buffers.add(writer.buffer)
  }

  commandAt(index: number): Command {
    return this.#commands[index] as Command
  }

  callAt(index: number): Call {
    const kept = this.#requests[index] as Request | Uint8Array
    const at = this.#offsets[index] as number
    const request = kept instanceof Request ? kept : readRequest(kept, at, kept.length >= largeRequestBytes)
    return new Call(this.commandAt(index), request, this.#client, this.#caches[index] as string)
  }
}
