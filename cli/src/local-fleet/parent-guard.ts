/**
 * Ties a node to its supervisor. Every node of a local fleet preloads this file with `node --import`. Nodes that are
 * not started by `ringhold up` never load it.
 *
 * The supervisor holds the other end of the node's stdin and never writes to it. When the supervisor exits for any
 * reason, including SIGKILL, the operating system closes the pipe. The node then shuts down as it does on SIGTERM, and
 * kills itself if that takes too long.
 *
 * If the supervisor has also opened an IPC channel, the node holds its stop signals (see signal-hold.ts). It sends the
 * name of such a signal to the supervisor instead of acting on it, and acts on the signal that the supervisor sends.
 */
import { isStopSignal } from './stop-signals.ts'

const leaveWithinMs = 5_000

let isHolding = process.send !== undefined

function raise(signal: NodeJS.Signals): void {
  isHolding = false
  process.kill(process.pid, signal)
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
    if (!isHolding || !isStopSignal(event)) return emit(event, ...values)
    // Forward the signal to the supervisor. That fails only if the supervisor is gone, in which case the node stops
    // anyway because its stdin closes.
    process.send?.(event, () => undefined)
    return true
  }) as typeof process.emit
  process.on('message', (signal) => raise(signal as NodeJS.Signals))
  process.channel?.unref()
}

if (isHolding) holdStopSignals()
process.stdin.once('end', leave)
process.stdin.once('error', leave)
process.stdin.resume()
// Watching stdin must not keep an otherwise finished node process alive.
if ('unref' in process.stdin && typeof process.stdin.unref === 'function') process.stdin.unref()
