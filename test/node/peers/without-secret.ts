import http, { type IncomingMessage } from 'node:http'
import https, { type RequestOptions } from 'node:https'
import { gossipProtocol } from '#node/peers/gossip-protocol.js'

/** Opens a gossip connection to a peer port without a secret. Resolves with the status, which is 101 if it is accepted. */
export function statusWithoutSecret(peerUrl: string, tls?: RequestOptions): Promise<number | undefined> {
  const { name, path } = gossipProtocol({ bytesSent: 0, bytesReceived: 0 })
  return new Promise((resolve, reject) => {
    const end = ({ statusCode, socket }: IncomingMessage) => {
      socket.destroy()
      resolve(statusCode)
    }
    const { get } = tls ? https : http
    get(peerUrl + path, { ...tls, headers: { connection: 'Upgrade', upgrade: name } }, end)
      .on('upgrade', end)
      .on('error', reject)
  })
}
