/**
 * A command's result in two equivalent forms: a JSON document for programs (`--json`) and text for people. Data goes to
 * stdout. Status messages and errors go to stderr, so that pipes carry only data.
 */
import type { Writable } from 'node:stream'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { type ExitCode, errorCodeOf, exitCodes } from '../exit-code.ts'
import { groupPrefix } from '../fleet/key-type.ts'
import { messageOf } from './advice.ts'
import { escapedValue, isTerminal } from './escaping.ts'

export interface Report {
  /** The document that `--json` prints on one line. Absent if the command has already streamed its output. */
  readonly document?: unknown
  /**
   * The stdout output in text mode. A string is followed by a newline. Bytes are a stored value, which reaches a pipe or
   * a file unchanged.
   */
  readonly text?: string | Uint8Array
  /** A status message, printed on stderr in text mode. */
  readonly note?: string
  readonly exitCode?: ExitCode
  /** The error to fail with if stdout is closed, for a command whose work is useless without its output. */
  readonly errorIfUnprinted?: Error
}

/** The output streams of a command. */
export interface Terminal {
  readonly stdout: Writable
  readonly stderr: Writable
}

/** Prints a command's report as JSON or text, and returns its exit code. */
export async function present(terminal: Terminal, report: Report, format: 'json' | 'text'): Promise<ExitCode> {
  const { stdout, stderr } = terminal
  const output = outputOf(report, format)
  if (output !== undefined) {
    const failure = new Promise((resolve) => stdout.write(output, resolve))
    if (report.errorIfUnprinted && (await failure)) throw report.errorIfUnprinted
  }
  if (output instanceof Uint8Array && isTerminal(stdout) && !escapedValue(output).equals(output))
    stderr.write(
      '\nThe value has unprintable bytes. Redirect the output to a file or a program to get them unchanged.\n',
    )
  if (format === 'text' && report.note !== undefined) stderr.write(`${report.note}\n`)
  return report.exitCode ?? exitCodes.ok
}

function outputOf({ document, text }: Report, format: 'json' | 'text'): string | Uint8Array | undefined {
  if (format === 'json') return document === undefined ? undefined : jsonLine(document)
  return typeof text === 'string' ? `${text}\n` : text
}

/** Formats a document as one line of newline-delimited JSON. */
export function jsonLine(document: unknown): string {
  return `${JSON.stringify(document)}\n`
}

/**
 * Formats an error for stderr: one line for an error with a Ringhold code, or the stack trace for an unexpected error.
 */
export function errorLine(error: unknown): string {
  const code = errorCodeOf(error)
  if (code !== undefined) {
    const message = messageOf(error as Error)
    return `ringhold: ${code}: ${message.replace(/\s*[\r\n]+\s*/g, ' ')}\n`
  }
  return `ringhold: unexpected error: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}\n`
}

/** Returns the report for a key that was not found: an error line on stderr and exit code 3. */
export function notFoundReport(document: { readonly cache: string; readonly key: string }): Report {
  const { cache, key } = document
  const [, tag] = key.startsWith(groupPrefix) ? [] : (/^[^{]*\{([^}]+)\}/.exec(key) ?? [])
  const grouped =
    tag === undefined
      ? ''
      : ` If its Redis database groups keys by hash tag, as 16 to 31 do, the key is inside the entry ${JSON.stringify(groupPrefix + tag)}; use the Redis port for it.`
  const absent = new RingholdError('RINGHOLD_KEY_NOT_FOUND', {
    detail: `key ${JSON.stringify(key)} was not found in cache "${cache}"`,
    advice: `Check the key and --cache; the entry may also have expired or been evicted.${grouped}`,
  })
  return { document, note: errorLine(absent).trimEnd(), exitCode: exitCodes.keyNotFound }
}
