/**
 * The log destination that all nodes of a process share. It is asynchronous, because the reader of stdout may be slow.
 * At the end, the process waits for a reader that still takes lines, but not for one that has stalled.
 */
import { isMainThread } from 'node:worker_threads'
import { pino } from 'pino'

/** How long an ending process waits for a reader that takes nothing. */
export const logStallMsMax = 6_000
/** The least time that a reader gets. It also replaces `logStallMsMax` at an exit without `endLog`. */
export const logWaitMsMin = 2_000
/** A write that ends later than this has found the output full, so its success shows that a reader is at work. */
const promptWriteMs = 100

let isEnded = false
let isAbandoned = false
/** When the output last reported that it is full. */
let fullAt = Number.NEGATIVE_INFINITY
/** The bytes that the flush at exit still has to write, and since when that number is unchanged. */
let exitFlush: { readonly bytes: number; readonly since: number } | undefined

const output = pino.destination({
  sync: false,
  retryEAGAIN: (_error, writingBytes, queuedBytes) => {
    fullAt = performance.now()
    if (exitFlush === undefined) return true
    const bytes = writingBytes + queuedBytes
    if (bytes !== exitFlush.bytes) exitFlush = { bytes, since: fullAt }
    return fullAt - exitFlush.since < logWaitMsMin
  },
})
output.on('error', () => {
  isAbandoned = true
})

// pino calls this at exit, and would retry forever to write to an output that is full or broken.
const flushSync = output.flushSync.bind(output)
output.flushSync = () => {
  if (isAbandoned) return
  exitFlush = { bytes: 0, since: performance.now() }
  try {
    flushSync()
  } catch {
    // The output has stayed full.
  }
}

export const logOutput = {
  write(line: string): void {
    if (!isEnded) output.write(line)
  },
}

/**
 * Flushes and closes the log, and drops later lines. Resolves when all lines are written, or when the output has failed
 * or stalled. `spentMs` is the time that the shutdown has already taken, which shortens the wait for a stalled reader.
 */
export function endLog(spentMs = 0): Promise<void> {
  return new Promise((resolve) => {
    if (isAbandoned || isEnded) return resolve()
    const giveUp = (): void => {
      isAbandoned = true
      // A full terminal blocks the write instead of refusing it, and `process.exit` would wait for that thread forever.
      const isWritten = 'destroyed' in output && output.destroyed === true
      const isBlocked = !isWritten && performance.now() - fullAt > logWaitMsMin
      if (isBlocked && isMainThread) process.kill(process.pid, 'SIGKILL')
      resolve()
    }
    const endedAt = performance.now()
    let timer = setTimeout(giveUp, Math.max(logWaitMsMin, logStallMsMax - spentMs))
    output.on('write', () => {
      if (performance.now() - endedAt < promptWriteMs) return
      clearTimeout(timer)
      timer = setTimeout(giveUp, logStallMsMax)
    })
    const finish = (): void => {
      clearTimeout(timer)
      resolve()
    }
    output.once('close', finish).once('error', finish)
    isEnded = true
    output.end()
  })
}
