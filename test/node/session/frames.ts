/** Test helpers that encode a client's frames and decode a node's frames into plain objects. */
import {
  type Command,
  defaultLimits,
  FrameReader,
  FrameWriter,
  frameTypes,
  isAnswer,
  RingholdError,
  readAnswer,
  readHello,
  readRing,
  writeCommand,
  writeHello,
} from '#sdk/protocol/index.js'

/** A decoded frame from a node: the reply to the command with this ID, or a notification. */
export interface DecodedFrame {
  readonly id: number
  /** The outcome type, the error code, or the name of the notification. */
  readonly said: string
  readonly value?: string
  readonly detail?: string | undefined
  readonly mayHaveRun?: true
}

const set = (key: string, value: string | Uint8Array): Command => {
  return { type: 'set', cache: 'default', key, value: Buffer.from(value), contentType: 'text/plain' }
}
const get = (key: string): Command => ({ type: 'get', cache: 'default', key })
const remove = (key: string): Command => ({ type: 'delete', cache: 'default', key })
export const commands = { set, get, remove }

/** Encodes a client's hello frame. */
export function helloBytes(valueBytesMax: number = defaultLimits.valueBytesMax): Uint8Array {
  const writer = new FrameWriter()
  writeHello(writer, { limits: { ...defaultLimits, valueBytesMax }, name: '', ring: '' })
  return writer.take()
}

/** Encodes commands as frames, with IDs counting from `firstId`. */
export function bytesOf(list: readonly Command[], { firstId = 1, isDirect = true } = {}): Uint8Array {
  const writer = new FrameWriter()
  for (const [index, command] of list.entries()) writeCommand(writer, command, { id: firstId + index, isDirect })
  return writer.take()
}

/** Decodes and records the frames that a node sends, however they are split into chunks. */
export class FrameRecorder {
  readonly frames: DecodedFrame[] = []
  readonly #reader = new FrameReader({ frameBytesMax: 2e7, fault: 'RINGHOLD_BAD_REPLY' })

  receive(chunk: Uint8Array): void {
    this.#reader.feed(chunk)
    while (this.#reader.next()) this.frames.push(this.#read())
  }

  /** The frames that are replies to commands. */
  get answers(): DecodedFrame[] {
    return this.frames.filter(({ id }) => id > 0)
  }

  #read(): DecodedFrame {
    const { id, type } = this.#reader
    if (isAnswer(type)) {
      const answer = readAnswer(this.#reader)
      if (answer instanceof RingholdError) {
        const mayHaveRun = answer.code === 'RINGHOLD_VALUE_TOO_LARGE' && answer.executed === 'unknown'
        return { id, said: answer.code, detail: answer.facts.detail, ...(mayHaveRun && { mayHaveRun }) }
      }
      const value = answer.type === 'hit' ? { value: Buffer.from(answer.value).toString() } : {}
      return { id, said: answer.type, ...value }
    }
    if (type === frameTypes.hello) return { id, said: `hello ${readHello(this.#reader).ring}` }
    if (type === frameTypes.ring) return { id, said: `ring ${readRing(this.#reader)}` }
    return { id, said: Object.entries(frameTypes).find(([, number]) => number === type)?.[0] ?? String(type) }
  }
}
