/** Ends connections without delivering their pending output, as after their access token has been revoked. */
import type { Socket } from 'node:net'

/** How long a connection whose access token is revoked has to end in an orderly way. */
export const revokedMs = 500

/** The TCP socket below each TLS socket. The TLS servers fill it. */
export const tcpSockets = new WeakMap<Socket, Socket>()

/**
 * Closes a plaintext or TLS connection with a TCP reset. Unlike a normal close, this also discards the megabytes of
 * output that the kernel may still hold for a slow client.
 */
export function abortSocket(socket: Socket): void {
  // Node.js can reset only the TCP socket below a TLS socket, and only while it is not in the middle of a shutdown.
  const tcp = tcpSockets.get(socket) ?? socket
  const isShuttingDown = socket.writableEnded && !socket.writableFinished && socket.writableLength === 0
  if (!socket.destroyed && !tcp.destroyed && !isShuttingDown) tcp.resetAndDestroy()
  socket.destroy()
}

/** Aborts a connection that has not closed by itself after a grace period. */
export function abortSoon(socket: Socket, ms = revokedMs): void {
  setTimeout(() => abortSocket(socket), ms).unref()
}
