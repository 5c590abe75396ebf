/** Encodes the results of typed operations, whose format is in the SDK's operation-result.ts, and finds errors in them. */
import {
  type ErrorCode,
  float64Bytes,
  isErrorCode,
  type Outcome,
  putFloat64,
  RingholdError,
  resultTags,
} from '@ringhold/sdk/internal/protocol'

export const absentResult = Uint8Array.of(resultTags.absent)
export const presentResult = Uint8Array.of(resultTags.present)

export function numbersResult(first: number, second?: number, third?: number): Uint8Array {
  const bytes = new Uint8Array(1 + float64Bytes * (second === undefined ? 1 : third === undefined ? 2 : 3))
  bytes[0] = resultTags.present
  putFloat64(bytes, 1, first)
  if (second !== undefined) putFloat64(bytes, 1 + float64Bytes, second)
  if (third !== undefined) putFloat64(bytes, 1 + 2 * float64Bytes, third)
  return bytes
}

/** Returns a result that consists of `head` and a copy of `stored`. */
export function bytesResult(stored: Uint8Array, head: Uint8Array = presentResult): Uint8Array {
  const bytes = new Uint8Array(head.length + stored.length)
  bytes.set(head)
  bytes.set(stored, head.length)
  return bytes
}

export function failedResult({ code, facts: { detail, advice } }: RingholdError): Uint8Array {
  return bytesResult(Buffer.from(JSON.stringify({ code, detail, advice })), Uint8Array.of(resultTags.failed))
}

/**
 * Returns the error with which a typed operation has failed at the coordinator `node`, or undefined if it has not. A
 * failed operation has changed nothing.
 */
export function failureOf(outcome: Outcome, node?: string): RingholdError | undefined {
  if (outcome.type !== 'hit') return undefined
  const { value } = outcome
  if (value[0] === resultTags.present || value[0] === resultTags.absent) return undefined
  const { code, ...facts } = factsIn(value)
  return new RingholdError(code, { ...facts, ...(node !== undefined && { node }) })
}

interface Facts {
  readonly code: ErrorCode
  readonly detail?: string
  readonly advice?: string
}

function factsIn(result: Uint8Array): Facts {
  try {
    const { code, detail, advice } = JSON.parse(Buffer.from(result.subarray(1)).toString())
    if (isErrorCode(code))
      return { code, ...(typeof detail === 'string' && { detail }), ...(typeof advice === 'string' && { advice }) }
  } catch {
    // The error below covers malformed JSON too.
  }
  return { code: 'RINGHOLD_INTERNAL', detail: "the key's coordinator has returned an unknown error" }
}
