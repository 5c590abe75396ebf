/**
 * The process's stdout and stderr. A failed write never ends the process, so a command finishes its work and the exit
 * code describes that work.
 *
 *      stderr fails                           the messages are dropped
 *      the reader of stdout has gone away     the output is dropped, as `head` expects
 *      stdout fails for another reason        the error is reported, and the exit code is not 0
 *
 * A command that only streams its result to stdout stops early, because `writeTo` rejects.
 */
import { fstatSync, writeFileSync } from 'node:fs'
import { Writable } from 'node:stream'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { exitCodes } from '../exit-code.ts'
import { isTerminal } from './escaping.ts'
import { errorLine, type Terminal } from './report.ts'

export function processTerminal(): Terminal {
  const { stderr } = process
  const stdout = fstatSync(process.stdout.fd).isFile() ? fileOutput(process.stdout.fd) : process.stdout
  let isReported = false
  stderr.on('error', () => undefined)
  stdout.on('error', (cause: NodeJS.ErrnoException) => {
    if (isReported || isClosed(stdout, cause)) return
    isReported = true
    const detail = `could not write to stdout, so the output is incomplete: ${cause.message}`
    stderr.write(errorLine(new RingholdError('RINGHOLD_FILE_FAILED', { detail, cause })))
    process.exitCode ||= exitCodes.failure
  })
  return { stdout, stderr }
}

/** Returns whether an error means that a pipe, a socket or a terminal has lost its other end. */
function isClosed(stream: Writable, { code }: NodeJS.ErrnoException): boolean {
  // Windows can report a closed pipe as EOF.
  return code === 'EPIPE' || code === 'EOF' || code === 'ECONNRESET' || (code === 'EIO' && isTerminal(stream))
}

/** Returns a stream to an open file. Unlike `process.stdout`, it fails if the disk takes only a part of a write. */
function fileOutput(descriptor: number): Writable {
  return new Writable({
    write(chunk: Buffer, _encoding, done) {
      try {
        writeFileSync(descriptor, chunk)
      } catch (error) {
        return done(error as Error)
      }
      done()
    },
  })
}
