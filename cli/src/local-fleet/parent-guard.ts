/**
 * Ties a node to its supervisor. Every node of a local fleet preloads this file with `node --import`. Nodes that are
 * not started by `ringhold up` never load it.
 *
 * The supervisor holds the other end of the node's stdin and never writes to it. When the supervisor exits for any
 * reason, including SIGKILL, the operating system closes the pipe. The node then shuts down as it does on SIGTERM, and
 * kills itself if that takes too long.
 *
 * The supervisor sends the name of a stop signal over the IPC channel, because on Windows a real signal would end the
 * process at once. Unless this file's URL ends in `?no-hold`, the node holds the stop signals of other programs (see
 * signal-hold.ts), and reports their names to the supervisor.
 */
import { isStopSignal } from './stop-signals.ts'

const leaveWithinMs = 5_000

let isHolding = process.send !== undefined && !import.meta.url.endsWith('?no-hold')

/** Calls the node's handlers of a signal. A node that has none yet is ended by the real signal. */
function raise(signal: NodeJS.Signals): void {
  isHolding = false
  if (!process.emit(signal, signal)) process.kill(process.pid, signal)
}

function leave(): void {
  setTimeout(() => process.kill(process.pid, 'SIGKILL'), leaveWithinMs).unref()
  raise('SIGTERM')
}

function holdStopSignals(): void {
  const emit = process.emit.bind(process) as (event: string, ...values: unknown[]) => boolean
  // Intercept stop signals in `process.emit`, because an event listener could not stop the node's own listeners from
  // receiving them.
  process.emit = ((event: string, ...values: unknown[]) => {
    // SIGHUP stops the supervisor, but not a node, which has no terminal.
    if (!isHolding || !isStopSignal(event) || event === 'SIGHUP') return emit(event, ...values)
    // Forward the signal to the supervisor. That fails only if the supervisor is gone, in which case the node stops
    // anyway because its stdin closes.
    process.send?.(event, () => undefined)
    return true
  }) as typeof process.emit
}

if (isHolding) holdStopSignals()
process.on('message', (signal) => isStopSignal(signal) && raise(signal))
process.channel?.unref()
process.stdin.once('end', leave)
process.stdin.once('error', leave)
process.stdin.resume()
// Watching stdin must not keep an otherwise finished node process alive.
if ('unref' in process.stdin && typeof process.stdin.unref === 'function') process.stdin.unref()
