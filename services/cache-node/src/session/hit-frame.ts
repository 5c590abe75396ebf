/** A hit frame takes hits from the store straight into the output of a session: the value is copied once, and nothing is left behind. */
import {
  CommandView,
  type FrameWriter,
  frameFlags,
  frameOverheadBytesMax,
  writeError,
  writeHitHead,
} from '@ringhold/sdk/protocol'
import { tooLarge } from '../replication/commands/derive.ts'
import type { Watch } from '../replication/commands/watches.ts'
import { type HitSink, ttlMsLeft } from '../replication/hit-sink.ts'

const nowhere = new Uint8Array(0)
/** A larger value waits until there is room for it. */
const smallBytesMax = 16_384

export class HitFrame implements HitSink {
  target: Uint8Array = nowhere
  at = 0
  length = 0
  contentType = ''
  version = 0
  expiresAt: number | undefined = undefined
  now = 0
  isWhole = false
  tags: Uint8Array | undefined = undefined
  ttlMs: number | undefined = undefined
  /** The command that the next hit answers. */
  asked = new CommandView()
  /** Who hears of changes; undefined: nobody does. */
  watch: Watch | undefined = undefined
  flags = 0
  /** The longest value that the client reads. */
  valueBytesMax = 0
  /** Whether there was no room for the value: then nothing is written, and the command is to be executed again when there is. */
  isPutOff = false
  readonly #writer: FrameWriter

  constructor(writer: FrameWriter) {
    this.#writer = writer
  }

  onFound(): void {
    const { id, token, version, isWatching } = this.asked
    this.isPutOff = false
    this.ttlMs = ttlMsLeft(this.expiresAt, this.now)
    this.flags = 0
    if (isWatching && this.watch !== undefined) {
      this.watch.add(token)
      this.flags = frameFlags.watch
    }
    if (version > 0 && this.version === version) {
      this.flags |= frameFlags.version
      this.target = nowhere
      writeHitHead(this.#writer, id, this, 0)
      return
    }
    if (this.length > this.valueBytesMax) {
      this.target = nowhere
      writeError(this.#writer, id, tooLarge(this.length, this.valueBytesMax))
      return
    }
    this.isPutOff = this.length > smallBytesMax && !this.#writer.reserveOrWait(this.length + frameOverheadBytesMax)
    if (this.isPutOff) {
      this.target = nowhere
      return
    }
    this.at = writeHitHead(this.#writer, id, this, this.length)
    this.target = this.#writer.buffer
  }
}
