/** Writes cache hits from the store directly into a session's output, with one copy of the value and no garbage. */
import {
  type FrameWriter,
  frameFlags,
  frameOverheadBytesMax,
  writeError,
  writeHitHead,
} from '@ringhold/sdk/internal/protocol'
import { allowanceBytes } from '../memory/account.ts'
import { tooLarge } from '../replication/commands/derive.ts'
import { HitSink, ttlMsLeft } from '../replication/hit-sink.ts'
import { NodeCommand } from '../replication/node-command.ts'
import { nowhere } from '../store/store.ts'
import type { Watch } from '../watches/watches.ts'

export class HitFrame extends HitSink {
  ttlMs: number | undefined = undefined
  /** The command that is being executed. `onFound` uses its ID and options to write the reply. */
  command = new NodeCommand()
  /** The session's subscription to invalidations, if it has one. */
  watch: Watch | undefined = undefined
  flags = 0
  /** The largest value that the client accepts, in bytes. */
  valueBytesMax = 0
  readonly #writer: FrameWriter

  constructor(writer: FrameWriter) {
    super()
    this.#writer = writer
  }

  override onFound(): void {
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
    this.isDeferred = this.length > allowanceBytes && !this.#writer.reserveOrWait(this.length + frameOverheadBytesMax)
    if (this.isDeferred) {
      this.target = nowhere
      return
    }
    this.at = writeHitHead(this.#writer, id, this, this.length)
    this.target = this.#writer.buffer
  }
}
