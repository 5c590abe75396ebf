/**
 * Encodes and decodes forwarded commands, each as a frame of the client protocol. Operations travel in an extra
 * frame (the program) before a get or set. Only peers may send that frame, because permissions are checked by the node
 * that the client is connected to. Its flag `reportCopies` marks a typed write.
 */
import {
  type ByteCommand,
  FrameReader,
  type FrameWriter,
  frameFlags,
  frameTypes,
  isCommand,
  Names,
  readCommand,
  type Sending,
  writeCommand,
} from '@ringhold/sdk/internal/protocol'
import { NodeCommand } from '../node-command.ts'
import { messageBytesMax, programFrame } from './layout.ts'

export function writeForwarded(writer: FrameWriter, command: ByteCommand, sending: Sending): void {
  const program = operationOf(command)
  if (program !== undefined) {
    writer.begin(programFrame, 0, (command as NodeCommand).reportsCopies ? frameFlags.reportCopies : 0, program.length)
    writer.raw(program)
    writer.end()
  }
  writeCommand(writer, command, sending)
}

/** Returns the operation's program that a command carries, or undefined if it carries none. */
export function operationOf(command: ByteCommand): Uint8Array | undefined {
  return command instanceof NodeCommand ? command.operation : undefined
}

export class ForwardedReader extends FrameReader {
  readonly #names = new Names()
  /** Whether the current command has a program that asks for the number of copies. */
  #reportsCopies = false

  constructor() {
    super({ frameBytesMax: messageBytesMax, fault: 'RINGHOLD_BAD_REQUEST' })
  }

  /** Decodes the next command into `view`. Returns false if there is none, and throws if it is malformed. */
  nextCommand(view: NodeCommand): boolean {
    if (this.unread === 0) return false
    const operation = this.#toCommand()
    this.#readInto(view, operation)
    return true
  }

  /**
   * Decodes the single command in `frames`. Returns a NodeCommand if it carries an operation or a client id, and
   * otherwise a plain object.
   */
  onlyCommand(frames: Uint8Array, client: number): ByteCommand {
    this.feed(frames)
    const operation = this.#toCommand()
    if (this.unread > 0) throw this.bad('expected exactly one nested command')
    if (operation === undefined && client === 0) return readCommand(this, this.#names, new NodeCommand())
    return Object.assign(this.#readInto(new NodeCommand(), operation), { client })
  }

  #readInto(view: NodeCommand, operation: Uint8Array | undefined): NodeCommand {
    view.read(this, this.#names).operation = operation
    if (this.#reportsCopies) view.reportsCopies = true
    return view
  }

  /** Advances to the next command's frame. Returns the operation's program that precedes it, if any. */
  #toCommand(): Uint8Array | undefined {
    this.#advance()
    const program = this.type === programFrame ? this.rest() : undefined
    this.#reportsCopies = program !== undefined && (this.flags & frameFlags.reportCopies) !== 0
    if (program !== undefined) this.#advance()
    if (!isCommand(this.type)) throw this.bad('the nested frame is not a command')
    if (program !== undefined && this.type !== frameTypes.get && this.type !== frameTypes.set)
      throw this.bad('an operation must be a get or a set')
    return program
  }

  #advance(): void {
    if (this.next()) return
    const error = this.bad('a nested frame is incomplete')
    this.close()
    throw error
  }
}
