/**
 * Stops a node when its supervisor dies. Every node of a local fleet preloads this file with `node --import`.
 *
 * The supervisor holds the other end of the node's stdin and never writes to it. When the supervisor exits for any
 * reason, including SIGKILL, the operating system closes the pipe. The node then shuts down as it does on SIGTERM, and
 * kills itself if that takes too long. Nodes that are not started by `ringhold up` never load this file.
 */
const leaveWithinMs = 5_000

function leave(): void {
  setTimeout(() => process.kill(process.pid, 'SIGKILL'), leaveWithinMs).unref()
  process.kill(process.pid, 'SIGTERM')
}

process.stdin.once('end', leave)
process.stdin.once('error', leave)
process.stdin.resume()
// Watching stdin must not keep an otherwise finished node process alive.
if ('unref' in process.stdin && typeof process.stdin.unref === 'function') process.stdin.unref()
