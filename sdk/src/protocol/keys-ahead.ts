import { CommandView } from './command-view.ts'
import type { Names } from './frame-names.ts'
import type { FrameReader } from './frame-reader.ts'

/** Maximum number of frames that `KeysAhead` inspects at a time. */
export const framesAheadMax = 32

/**
 * Finds the keys of commands that were received but not yet decoded, so that the store can prefetch them. Malformed
 * frames are skipped here and reported when they are decoded.
 */
export class KeysAhead {
  /** Number of frames that the last call to `visit()` inspected. */
  frames = 0
  /** The keys of the inspected frames, in order. The key is empty for a frame that is malformed or is not a command. */
  readonly keys: readonly CommandView[] = Array.from({ length: framesAheadMax }, () => new CommandView())

  /** Finds the keys of the reader's current frame and of the complete frames that follow it in the same chunk. */
  visit(reader: FrameReader, names: Names): void {
    const [first] = this.keys as readonly [CommandView]
    first.find(names, reader.bytes, reader.type, reader.at, reader.end)
    const { chunk } = reader
    let frames = 1
    reader.ahead((type, body, end) => {
      if (frames === framesAheadMax) return false
      const key = this.keys[frames++] as CommandView
      key.find(names, chunk, type, body, end)
      return true
    })
    this.frames = frames
  }
}
