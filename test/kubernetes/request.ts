/** Runs in the test application's pod. It sends the requests in its argument over TLS, and prints the responses. */
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { connect } from 'node:tls'

export interface Request {
  readonly host: string
  readonly port: number
  readonly ca: string
  /** The name that the certificate must have. Default: `host`. */
  readonly servername?: string
  /** The bytes to send, which must make the node close the connection after its reply. */
  readonly sent: string
}

export interface Response {
  /** The serial number of the node's certificate. */
  readonly serial: string
  readonly received: string
}

const responses: Response[] = []
for (const { sent, ...options } of JSON.parse(process.argv[2] as string) as Request[]) {
  const socket = connect(options)
  socket.setTimeout(30_000, () => socket.destroy(new Error(`${options.host}:${options.port} does not respond`)))
  await once(socket, 'secureConnect')
  const serial = socket.getPeerCertificate().serialNumber
  socket.write(sent)
  responses.push({ serial, received: await text(socket) })
}
console.log(JSON.stringify(responses))
