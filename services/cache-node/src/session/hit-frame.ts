/** Writes cache hits from the store directly into a session's output, with one copy of the value and no garbage. */
import {
  CommandView,
  type FrameWriter,
  frameFlags,
  frameOverheadBytesMax,
  writeError,
  writeHitHead,
} from '@ringhold/sdk/protocol'
import { tooLarge } from '../replication/commands/derive.ts'
import { type HitSink, ttlMsLeft } from '../replication/hit-sink.ts'
import type { Watch } from '../watches/watches.ts'

const nowhere = new Uint8Array(0)
/** A reply with a value larger than this many bytes needs a buffer from the shared pool, and waits if none is free. */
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
  /** The command that is being executed. `onFound` uses its ID and options to write the reply. */
  command = new CommandView()
  /** The session's subscription to invalidations, if it has one. */
  watch: Watch | undefined = undefined
  flags = 0
  /** The largest value that the client accepts, in bytes. */
  valueBytesMax = 0
  /** Whether no buffer was available for the value. Nothing was written, and the command must be retried later. */
  isDeferred = false
  readonly #writer: FrameWriter

  constructor(writer: FrameWriter) {
    this.#writer = writer
  }

  onFound(): void {
    const { id, cache, token, version, isWatching } = this.command
    this.isDeferred = false
    this.ttlMs = ttlMsLeft(this.expiresAt, this.now)
    this.flags = 0
    if (isWatching && this.watch !== undefined) {
      this.watch.add(cache, token)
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
    this.isDeferred = this.length > smallBytesMax && !this.#writer.reserveOrWait(this.length + frameOverheadBytesMax)
    if (this.isDeferred) {
      this.target = nowhere
      return
    }
    this.at = writeHitHead(this.#writer, id, this, this.length)
    this.target = this.#writer.buffer
  }
}
