/**
 * POST /v1/commands: a session in one request, for paths on which connections cannot be upgraded. The body is what
 * a client would say on a stream, greeting first; so is the reply. It is executed as it comes in, never collected, and
 * bounded like every batch.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import {
  batchBytesMax,
  batchCommandsMax,
  defaultLimits,
  framesContentType,
  headerNames,
  RingholdError,
} from '@ringhold/sdk/protocol'
import type { FastifyPluginCallback } from 'fastify'
import { cut, whenOver } from '../net/connection-end.ts'
import { TurnClock } from '../net/slice.ts'
import { isFromWire } from '../runtime/tuning/free.ts'
import type { SessionHandler } from './handler.ts'
import type { Port } from './session.ts'
import { outputBytes, Session } from './session.ts'

export interface CommandsRouteOptions {
  /** What the sender of a request may use. */
  readonly handlerOf: (request: IncomingMessage) => SessionHandler
}

const schema = {
  summary: 'Execute binary protocol frames in one request, for SDK clients behind proxies',
  takes: framesContentType,
  replies: { 200: framesContentType },
}

export const commandsRoute: FastifyPluginCallback<CommandsRouteOptions> = (app, { handlerOf }, done) => {
  const turns = new TurnClock()
  app.removeAllContentTypeParsers()
  app.addContentTypeParser(framesContentType, (_request, _body, parsed) => parsed(null))
  app.addContentTypeParser('*', (_request, _body, parsed) => {
    parsed(
      new RingholdError('RINGHOLD_BAD_CONTENT', {
        detail: `the Content-Type for this route must be ${framesContentType}`,
      }),
    )
  })
  app.post('/v1/commands', { schema }, ({ raw: request, headers }, reply) => {
    const handler = handlerOf(request)
    // One value of the largest size fits besides everything else that a batch may have.
    const bodyBytesMax = batchBytesMax + handler.limits.valueBytesMax - defaultLimits.valueBytesMax
    if (Number(headers['content-length'] ?? 0) > bodyBytesMax) throw new RingholdError('RINGHOLD_VALUE_TOO_LARGE')
    const { raw } = reply
    reply.hijack()
    const port = new ReplyPort({ request, raw, ring: handler.ringChecksum(), onSent: () => session.drained() })
    const now = () => performance.now()
    const session = new Session({ handler, port, turns, now, commandsMax: batchCommandsMax })
    whenOver(raw, () => {
      session.cut()
      port.closed()
    })
    session.greet()
    let bytes = 0
    request.on('data', (chunk: Buffer) => {
      bytes += chunk.length
      if (bytes > bodyBytesMax) session.refuse(new RingholdError('RINGHOLD_VALUE_TOO_LARGE'))
      else session.receive(isFromWire(request) ? chunk : new Uint8Array(chunk))
    })
    request.on('end', () => session.finish())
  })
  done()
}

interface ReplyPortOptions {
  readonly request: IncomingMessage
  readonly raw: ServerResponse
  readonly ring: string
  /** Called when the connection has taken something of what was written. */
  readonly onSent: () => void
}

/** The reply as a port: held back until it is whole, or too long for that. */
class ReplyPort implements Port {
  readonly #request: IncomingMessage
  readonly #raw: ServerResponse
  /** Of what is written and not sent yet. */
  readonly #dones = new Set<() => void>()
  readonly #onSent: () => void
  /** Counted here: while a reply stands in line behind others, Node says `drain` before its own count has fallen, and not again. */
  #unsentBytes = 0
  #held: Uint8Array[] = []
  #heldBytes = 0

  constructor({ request, raw, ring, onSent }: ReplyPortOptions) {
    this.#request = request
    this.#raw = raw
    this.#onSent = onSent
    raw.setHeader('content-type', framesContentType)
    raw.setHeader('cache-control', 'no-store')
    raw.setHeader(headerNames.ring, ring)
  }

  send(bytes: Uint8Array, done?: () => void): boolean {
    if (!this.#raw.headersSent) {
      // A copy: what is held back must not hold back the room that others wait for.
      if (this.#heldBytes + bytes.length <= outputBytes) {
        this.#held.push(new Uint8Array(bytes))
        this.#heldBytes += bytes.length
        return true
      }
      for (const held of this.#held) this.#write(held)
      this.#held = []
    }
    this.#write(bytes, done)
    return false
  }

  isFull(bytes: number): boolean {
    return this.#unsentBytes > bytes
  }

  pause(): void {
    this.#request.pause()
  }

  resume(): void {
    this.#request.resume()
  }

  end(): void {
    if (this.#raw.headersSent) this.#raw.end()
    else this.#raw.end(Buffer.concat(this.#held))
    this.#held = []
  }

  destroy(): void {
    cut(this.#raw)
  }

  /** closed says that nothing is sent any more. Node does not call back for what it throws away. */
  closed(): void {
    this.#held = []
    for (const done of this.#dones) done()
    this.#dones.clear()
  }

  #write(bytes: Uint8Array, done?: () => void): void {
    this.#unsentBytes += bytes.length
    if (done !== undefined) this.#dones.add(done)
    this.#raw.write(bytes, () => {
      this.#unsentBytes -= bytes.length
      if (done !== undefined && this.#dones.delete(done)) done()
      this.#onSent()
    })
  }
}
