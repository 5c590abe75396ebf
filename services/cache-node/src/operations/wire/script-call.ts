/**
 * A call of a script in the program of an operation. It is the client's command, with this in place of the script:
 *
 *      write rule u8 · index of the key among the arguments u16 (0: none) · SHA-1 in hex · source
 *
 * The source is left out unless the coordinator has reported that it lacks the script.
 */
import type { FrameWriter } from '@ringhold/sdk/internal/protocol'
import { CommandError, notAnInteger } from './errors.ts'
import { latin1Of, type Request } from './request.ts'

export const shaChars = 40
/** The index of `KEYS[1]` among the arguments of `EVAL`. */
export const firstKeyAt = 3

const writeRules = ['allowed', 'read-only', 'forbidden'] as const
const shaAt = 3
const headBytes = shaAt + shaChars

export interface ScriptCall {
  readonly script: { readonly sha: string; readonly source: Uint8Array }
  /** The argument index of the key that the script runs on, or 0 if the script has no keys. */
  readonly keyAt: number
  /** Whether the script may write, was called as read-only, or has a caller without the permission to write. */
  readonly writes: (typeof writeRules)[number]
}

export function scriptCallBytes({ script }: ScriptCall, hasSource: boolean): number {
  return headBytes + (hasSource ? script.source.length : 0)
}

/** Encodes a script call as one length-prefixed argument, with or without the script's source. */
export function writeScriptCall(writer: FrameWriter, call: ScriptCall, hasSource: boolean): void {
  writer.u32(scriptCallBytes(call, hasSource))
  writer.u8(writeRules.indexOf(call.writes))
  writer.u16(call.keyAt)
  writer.latin1(call.script.sha)
  if (hasSource) writer.raw(call.script.source)
}

export function shaIn(request: Request): string {
  const from = request.from(1)
  return latin1Of(request.bytes.subarray(from + shaAt, from + headBytes))
}

export function sourceIn(request: Request): Uint8Array {
  return request.view(1).subarray(headBytes)
}

/** Decodes the key index and the write permission of a script call. The caller has already looked up `script`. */
export function readScriptCall(request: Request, script: ScriptCall['script']): ScriptCall {
  const { bytes } = request
  const from = request.from(1)
  const keyAt = (bytes[from + 1] as number) | ((bytes[from + 2] as number) << 8)
  return { script, keyAt, writes: writeRules[bytes[from] as number] ?? 'forbidden' }
}

/** Returns the index after the last key of a call. Throws Redis' error if the number of keys is invalid. */
export function keysEndOf(request: Request): number {
  const count = request.integer(2)
  if (count === undefined) throw notAnInteger()
  const end = firstKeyAt + Number(count)
  if (end > request.count) throw new CommandError("ERR Number of keys can't be greater than number of args")
  if (end < firstKeyAt) throw new CommandError("ERR Number of keys can't be negative")
  return end
}
