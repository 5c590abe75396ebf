/**
 * Upgrading an HTTP/1.1 connection to a stream: of commands on the listener for clients, of what nodes ask each other on
 * the one for peers.
 *
 *      GET /v1/stream HTTP/1.1                      HTTP/1.1 101 Switching Protocols
 *      Connection: Upgrade                  ─►      Connection: Upgrade
 *      Upgrade: ringhold/1                          Upgrade: ringhold/1        then frames, both ways
 *
 * A request that would like another protocol (h2c, as some clients offer it on every request) is answered as if it had
 * not asked, as RFC 9110 §7.8 has it.
 */
import { type IncomingMessage, type Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { RingholdError, upgradeProtocol } from '@ringhold/sdk/protocol'
import type { FastifyPluginCallback } from 'fastify'
import { repliesSent } from '../net/connection-end.ts'
import { rawProblem } from '../net/problems.ts'
import { serve } from '../net/tls-server.ts'
import type { SessionHandler } from './handler.ts'
import type { Streams } from './streams.ts'

/** Offer is a protocol that a listener upgrades to. */
export interface Offer {
  /** As the Upgrade header names it. */
  readonly protocol: string
  /** The only path at which it is offered. */
  readonly path: string
  /** welcome says how the connection goes on, or why this request is refused. */
  readonly welcome: (request: IncomingMessage) => Welcome | RingholdError
}

/** Welcome is how a connection goes on that is upgraded. */
export interface Welcome {
  /** What the answer says besides. */
  readonly headers?: Readonly<Record<string, string>>
  /** open takes the connection over; `head` is what came behind the request already. */
  readonly open: (socket: Socket, head: Buffer) => void
}

/** Header fields that belong to the wish for another protocol, by their names in lower case. */
const ofUpgrade = new Set(['connection', 'upgrade', 'http2-settings'])

/** Node 26 reads the body of a request that would like another protocol; before, it is what comes first behind the head. */
const isBodyRead = Number.parseInt(process.versions.node, 10) >= 26

export interface CommandsOfferOptions {
  readonly streams: Streams
  readonly refusal: (request: IncomingMessage) => RingholdError | undefined
  /** What the sender of a request may use. */
  readonly handlerOf: (request: IncomingMessage) => SessionHandler
}

/** commandsOffer offers the streams of clients. */
export function commandsOffer({ streams, refusal, handlerOf }: CommandsOfferOptions): Offer {
  const welcome: Offer['welcome'] = (request) => {
    const error = refusal(request)
    if (error !== undefined) return error
    const handler = handlerOf(request)
    return { open: (socket, head) => streams.add(socket, head, handler) }
  }
  return { protocol: upgradeProtocol, path: '/v1/stream', welcome }
}

/** upgradeTo makes a listener of the node `self` turn connections into streams, of each protocol that it offers. */
export function upgradeTo(server: Server, offers: readonly Offer[], self: string): void {
  server.on('upgrade', async (request: IncomingMessage, socket: Socket, head: Buffer) => {
    const onError = () => socket.destroy()
    socket.on('error', onError)
    // Requests that were pipelined before this one are answered first; Node hands over the connection under their replies.
    await repliesSent(socket)
    if (socket.destroyed) return
    const offer = offerFor(offers, request)
    if (offer === undefined) {
      const beginAnew = (bytes: Buffer) => {
        socket.unshift(bytes)
        serve(server, socket)
        socket.off('error', onError)
      }
      if (isBodyRead && hasBody(request))
        return answerWithBody(server, request, { socket, next: () => beginAnew(head) })
      return beginAnew(Buffer.concat([plainHead(request), head]))
    }
    const { protocol, path } = offer
    if (request.method !== 'GET' || request.url !== path) {
      const detail = `the upgrade to ${protocol} is available only at GET ${path}`
      return socket.end(rawProblem(new RingholdError('RINGHOLD_BAD_REQUEST', { detail }), self))
    }
    const welcome = offer.welcome(request)
    if (welcome instanceof RingholdError) return socket.end(rawProblem(welcome, self))
    socket.setTimeout(0)
    socket.setNoDelay(true)
    const fields = Object.entries({ Connection: 'Upgrade', Upgrade: protocol, ...welcome.headers })
    const lines = fields.map(([name, value]) => `${name}: ${value}\r\n`)
    socket.write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join('')}\r\n`)
    welcome.open(socket, head)
  })
}

/** In HTTP/1.0 nobody can ask for another protocol (RFC 9110 §7.8). */
function offerFor(offers: readonly Offer[], { headers, httpVersion }: IncomingMessage): Offer | undefined {
  if (httpVersion === '1.0') return undefined
  const wishes = (headers.upgrade ?? '').split(',').map((protocol) => protocol.trim().toLowerCase())
  return offers.find(({ protocol }) => wishes.includes(protocol))
}

/**
 * Node has taken its parser off the connection, with what came behind the head left over. So the connection begins anew,
 * with this head, which lacks the wish; a client that offers h2c with every request may well send a body. (Node can decline
 * by itself, with `shouldUpgradeCallback`, but then loses what is pipelined behind.)
 */
function plainHead({ method, url, httpVersion, rawHeaders }: IncomingMessage): Buffer {
  const lines = [`${method} ${url} HTTP/${httpVersion}`]
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const [name, value] = [rawHeaders[at] as string, rawHeaders[at + 1] as string]
    if (!ofUpgrade.has(name.toLowerCase())) lines.push(`${name}: ${value}`)
    else if (/\bclose\b/i.test(value)) lines.push('connection: close')
  }
  return Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1')
}

/**
 * The request has its body, so it is answered as it is; then `next` is called. While the body still comes, `socket` is a
 * wrapper that Node never takes off the connection: that one ends with the reply.
 */
function answerWithBody(
  server: Server,
  request: IncomingMessage,
  { socket, next }: { readonly socket: Socket; readonly next: () => void },
): void {
  const { socket: connection, headers } = request
  const response = new ServerResponse(request)
  response.shouldKeepAlive &&= socket === connection && !/\bclose\b/i.test(headers.connection ?? '')
  response.assignSocket(connection)
  response.once('finish', () => {
    response.detachSocket(connection)
    if (response.shouldKeepAlive) next()
    else if (request.complete) connection.destroySoon()
    // Who still sends is heard out: a reset might reach it before the reply does.
    else request.resume().once('end', () => connection.destroySoon())
  })
  if (headers.expect?.toLowerCase() === '100-continue') response.writeContinue()
  server.emit('request', request, response)
}

function hasBody({ headers }: IncomingMessage): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0
}

const schema = {
  summary: 'Upgrade the connection to the binary protocol that the SDK uses',
  fields: { upgrade: upgradeProtocol },
  replies: { 101: 'The connection now uses the binary protocol.' },
}

/** GET /v1/stream is for clients that upgrade their connection; who comes without that wish hears what it takes. */
export const streamRoute: FastifyPluginCallback = (app, _options, done) => {
  app.get('/v1/stream', { schema }, async ({ raw }, reply) => {
    // Node does not close a connection of HTTP/1.0 by itself where a reply has a Connection of its own.
    const connection = raw.httpVersion === '1.0' ? 'upgrade, close' : 'upgrade'
    reply.header('upgrade', upgradeProtocol).header('connection', connection)
    throw new RingholdError('RINGHOLD_UPGRADE_REQUIRED')
  })
  done()
}
