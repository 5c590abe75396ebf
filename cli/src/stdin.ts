/** Gives commands the data on stdin. */
import { fstatSync } from 'node:fs'
import { defaultContentType, type ErrorCode, RingholdError } from '@ringhold/sdk/internal/protocol'

/** Returns stdin. Throws RINGHOLD_FILE_FAILED if it is a directory, which Node.js would present as empty input. */
export function readableStdin(): NodeJS.ReadStream {
  if (fstatSync(0).isDirectory())
    throw new RingholdError('RINGHOLD_FILE_FAILED', { detail: 'could not read stdin: it is a directory' })
  return process.stdin
}

const textType = 'text/plain; charset=utf-8'

export const contentTypeHelp = `content type (default: ${textType}, or ${defaultContentType} for stdin)`

/**
 * Returns the bytes of an argument, or of stdin if the argument is `-`, with their default content type. Throws
 * `tooLarge` as soon as stdin exceeds `bytesMax`.
 */
export async function contentOfArgument(
  argument: string,
  bytesMax: number,
  tooLarge: ErrorCode,
): Promise<{ readonly value: Uint8Array; readonly contentType: string }> {
  if (argument !== '-') return { value: Buffer.from(argument), contentType: textType }
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of readableStdin() as AsyncIterable<Buffer>) {
    chunks.push(chunk)
    bytes += chunk.length
    if (bytes > bytesMax)
      throw new RingholdError(tooLarge, { detail: `stdin is larger than the limit of ${bytesMax} bytes` })
  }
  return { value: Buffer.concat(chunks), contentType: defaultContentType }
}
