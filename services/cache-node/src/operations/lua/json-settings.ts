/** The settings of `cjson`, which last until the end of the script. */
import { scriptTableDepthMax } from './limits.ts'

/** An on/off setting. Only `encodesInvalidNumbers` can be 'null', which encodes NaN and infinity as JSON null. */
export type Switch = boolean | 'null'

export class JsonSettings {
  encodeDepth = scriptTableDepthMax
  decodeDepth = scriptTableDepthMax
  precision = 14
  /** An array is too sparse if its highest index exceeds both `sparseLength` and `sparseRatio` × its element count. */
  sparseRatio = 2
  sparseLength = 10
  encodesSparseAsObject: Switch = false
  encodesInvalidNumbers: Switch = false
  decodesInvalidNumbers: Switch = true
  /** The value of `cjson.encode_keep_buffer`. It exists only for compatibility, and has no effect. */
  keepsBuffer: Switch = true
}
