/**
 * Encodes and decodes forwarded commands. Each is a client frame, and an operation's program precedes it in a frame of
 * its own. Only peers may send that frame, because the node that has the client's connection authorizes the program.
 */
import {
  type ByteCommand,
  CommandView,
  FrameReader,
  type FrameWriter,
  frameTypes,
  isCommand,
  Names,
  readCommand,
  type Sending,
  writeCommand,
} from '@ringhold/sdk/protocol'
import { messageBytesMax, programFrame } from './layout.ts'

export function writeForwarded(writer: FrameWriter, command: ByteCommand, sending: Sending): void {
  const program = operationOf(command)
  if (program !== undefined) {
    writer.begin(programFrame, 0, 0, program.length)
    writer.raw(program)
    writer.end()
  }
  writeCommand(writer, command, sending)
}

/** Returns the program of a command that is an operation, and undefined for any other. */
export function operationOf(command: ByteCommand): Uint8Array | undefined {
  return command instanceof CommandView ? command.operation : undefined
}

export class ForwardedReader extends FrameReader {
  readonly #names = new Names()

  constructor() {
    super({ frameBytesMax: messageBytesMax, fault: 'RINGHOLD_BAD_REQUEST' })
  }

  /** Decodes the next command into `view`. Returns false if there is none, and throws if it is malformed. */
  nextCommand(view: CommandView): boolean {
    if (this.unread === 0) return false
    view.operation = this.#toCommand()
    view.read(this, this.#names)
    return true
  }

  /** Decodes the only command in `frames`. It is a plain object, unless it is an operation or `client` is not 0. */
  onlyCommand(frames: Uint8Array, client: number): ByteCommand {
    this.feed(frames)
    const operation = this.#toCommand()
    if (this.unread > 0) throw this.bad('expected exactly one nested command')
    if (operation === undefined && client === 0) return readCommand(this, this.#names)
    return Object.assign(new CommandView().read(this, this.#names), { operation, client })
  }

  /** Advances to the frame of the next command, and returns the program that precedes it, if there is one. */
  #toCommand(): Uint8Array | undefined {
    this.#advance()
    const program = this.type === programFrame ? this.rest() : undefined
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
