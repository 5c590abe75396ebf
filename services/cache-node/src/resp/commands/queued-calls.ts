/**
 * The commands that `MULTI` has queued. They are packed into a few blocks, because as objects small commands would take
 * several times their size, and large ones would fragment the allocator's heap. Each command is stored as:
 *
 *      u32 index in `#commands` · u32 index in `#databases` · the request, unless it is in `#unpacked`
 */
import { FrameWriter } from '@ringhold/sdk/internal/protocol'
import { type IntegerArray, pushed } from '../../operations/wire/integer-array.ts'
import { readRequest, writeRequest } from '../../operations/wire/program.ts'
import { largeRequestBytes, type Request } from '../../operations/wire/request.ts'
import { u32At } from '../../replication/patch.ts'
import { allocateManual, free } from '../../runtime/tuning/free.ts'
import { Call, type ClientState, type Database, isSameDatabase, type RedisCommand } from './command.ts'

/** The sizes of the first and of the largest block. glibc returns the largest to the system (config/allocator.ts). */
const firstBlockBytes = 256
const lastBlockBytes = 4_194_304
/** A request with more bytes or arguments keeps its own buffer, because copying or decoding it would take too long. */
const packedBytes = lastBlockBytes / 2
const packedArguments = 1_024
const headerBytes = 8
/** The memory of a queued command, apart from its arguments. */
const overheadBytes = 32

export class QueuedCalls {
  readonly #client: ClientState
  /** The distinct commands, how often each is queued, and the database after each `SELECT`. */
  readonly #commands: RedisCommand[] = []
  readonly #counts: number[] = []
  readonly #databases: Database[] = []
  readonly #blocks: Uint8Array[] = []
  /** For each command, the number of its block times `lastBlockBytes`, plus its offset in that block. */
  #positions: IntegerArray = []
  #length = 0
  #unpacked: Map<number, Request> | undefined
  readonly #writer = new FrameWriter(0)

  constructor(client: ClientState) {
    this.#client = client
  }

  get length(): number {
    return this.#length
  }

  /** Queues a call, and returns the memory that it takes, in bytes. The caller must not read the request afterwards. */
  add(call: Call): number {
    const { request } = call
    if (request.memoryBytes > packedBytes || request.count > packedArguments) {
      this.#unpacked ??= new Map()
      this.#unpacked.set(this.length, request)
      this.#addHeader(call, 0)
      return request.memoryBytes
    }
    let bytes = 4
    for (let index = 0; index < request.count; index++) bytes += 4 + request.lengthOf(index)
    this.#addHeader(call, bytes)
    writeRequest(this.#writer, request)
    if (request.isTransient) free(request.bytes)
    return bytes + overheadBytes
  }

  /** Begins a command in a block that also has space for `requestBytes`. */
  #addHeader({ command, database }: Call, requestBytes: number): void {
    const writer = this.#writer
    const bytes = headerBytes + requestBytes
    if (writer.length + bytes > writer.buffer.length) this.#addBlock(bytes)
    if (!this.#commands.includes(command)) this.#commands.push(command)
    const number = this.#commands.indexOf(command)
    this.#counts[number] = (this.#counts[number] ?? 0) + 1
    if (!isSameDatabase(database, this.#databases.at(-1))) this.#databases.push(database)
    const position = (this.#blocks.length - 1) * lastBlockBytes + writer.length
    this.#positions = pushed(this.#positions, this.#length++, position)
    writer.u32(number)
    writer.u32(this.#databases.length - 1)
  }

  #addBlock(bytes: number): void {
    const writer = this.#writer
    const size = Math.max(bytes, firstBlockBytes, Math.min(2 * writer.buffer.length, lastBlockBytes))
    writer.buffer = allocateManual(size)
    writer.length = 0
    this.#blocks.push(writer.buffer)
    if (size >= largeRequestBytes) this.#client.buffers.add(writer.buffer)
  }

  /** Returns the number of queued commands that pass a test. */
  countOf(matches: (command: RedisCommand) => boolean): number {
    return this.#commands.reduce((sum, command, at) => (matches(command) ? sum + (this.#counts[at] as number) : sum), 0)
  }

  commandAt(index: number): RedisCommand {
    const position = this.#positions[index] as number
    return this.#commands[u32At(this.#blockOf(position), position % lastBlockBytes)] as RedisCommand
  }

  callAt(index: number): Call {
    const position = this.#positions[index] as number
    const block = this.#blockOf(position)
    const at = position % lastBlockBytes
    const request =
      this.#unpacked?.get(index) ?? readRequest(block, at + headerBytes, block.length >= largeRequestBytes)
    return new Call(this.commandAt(index), request, this.#client, this.#databases[u32At(block, at + 4)] as Database)
  }

  #blockOf(position: number): Uint8Array {
    return this.#blocks[Math.floor(position / lastBlockBytes)] as Uint8Array
  }
}
