/** The settings of `cjson`, which last until the end of the script. */
import { scriptJsonDepthMax } from './limits.ts'

/** A setting that is `true`, `false`, or for invalid numbers also `'null'`. */
export type Switch = boolean | 'null'

export class JsonSettings {
  encodeDepth = scriptJsonDepthMax
  decodeDepth = scriptJsonDepthMax
  precision = 14
  /** An array is too sparse if it is longer than `sparseLength`, and `sparseRatio` times as long as it has elements. */
  sparseRatio = 2
  sparseLength = 10
  encodesSparseAsObject: Switch = false
  encodesInvalidNumbers: Switch = false
  decodesInvalidNumbers: Switch = true
  /** Scripts can set and read this, but it has no visible effect in Redis either. */
  keepsBuffer: Switch = true
}
