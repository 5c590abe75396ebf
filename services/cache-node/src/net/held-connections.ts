import type { Server, Socket } from 'node:net'

/**
 * Lets a server accept connections without serving them, until the returned function is called. Their requests wait in
 * the sockets meanwhile. Call it after all `connection` listeners have been added.
 */
export function holdConnections(server: Server): () => void {
  const listeners = server.rawListeners('connection') as ((socket: Socket) => void)[]
  const held: Socket[] = []
  // Socket errors need no handling, because they destroy the socket.
  const hold = (socket: Socket): void => void held.push(socket.on('error', () => {}))
  server.removeAllListeners('connection').on('connection', hold)
  return () => {
    server.off('connection', hold)
    for (const listener of listeners.splice(0)) server.on('connection', listener)
    for (const socket of held.splice(0)) {
      if (socket.destroyed || socket.readableEnded) socket.destroy()
      else server.emit('connection', socket)
    }
  }
}
