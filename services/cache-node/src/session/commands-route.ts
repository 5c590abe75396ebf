/**
 * POST /v1/commands runs a binary protocol session within one HTTP request, for networks where connections cannot be
 * upgraded. The request and the reply carry the same frames as a stream, starting with the handshake. Commands execute
 * as they arrive, without buffering the body, and the batch limits apply.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import {
  batchBytesMax,
  batchCommandsMax,
  defaultLimits,
  framesContentType,
  headerNames,
  RingholdError,
} from '@ringhold/sdk/internal/protocol'
import type { FastifyPluginCallback } from 'fastify'
import * as Type from 'typebox'
import { outputBytes } from '../memory/accounts.ts'
import type { Transport } from '../net/client-reader.ts'
import { abortResponse, whenClosed } from '../net/connection-end.ts'
import { preferredWaitSeconds } from '../net/prefer.ts'
import { LoopCounter } from '../net/time-slice.ts'
import { isFromWire } from '../runtime/tuning/free.ts'
import { sendProgressOf } from '../runtime/tuning/send-progress.ts'
import type { SessionHandler } from './handler.ts'
import { Session } from './session.ts'

export interface CommandsRouteOptions {
  /** Returns the session handler for a request, restricted to its sender's permissions. */
  readonly handlerOf: (request: IncomingMessage) => SessionHandler
}

const frames = { [framesContentType]: Type.String({ format: 'binary' }) }

const schema = {
  operationId: 'executeFrames',
  summary: 'Execute binary protocol frames in one request, for SDK clients behind proxies',
  fields: {
    prefer: Type.String({
      description: 'With wait=1 or more, a lease command may wait as on a stream, which delays the reply.',
    }),
  },
  takes: { required: false, content: frames },
  replies: {
    200: { description: 'The reply frames, which also report errors.', content: frames, headers: [headerNames.ring] },
  },
  errors: [413],
}

export const commandsRoute: FastifyPluginCallback<CommandsRouteOptions> = (app, { handlerOf }, done) => {
  const loop = new LoopCounter()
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
    // If a cache allows larger values than the default, allow a larger body too, so that such a value fits.
    const bodyBytesMax = batchBytesMax + handler.limits.valueBytesMax - defaultLimits.valueBytesMax
    if (Number(headers['content-length'] ?? 0) > bodyBytesMax) throw new RingholdError('RINGHOLD_VALUE_TOO_LARGE')
    const { raw } = reply
    reply.hijack()
    const transport = new ReplyTransport({
      request,
      raw,
      ring: handler.ringChecksum(),
      onSent: () => session.drained(),
    })
    const now = () => performance.now()
    const record = handler.recordOf?.(request.socket)
    const waitSeconds = preferredWaitSeconds(headers.prefer)
    const mayWait = (waitSeconds ?? 0) > 0
    if (waitSeconds === undefined && headers.prefer !== undefined)
      raw.appendHeader(headerNames.warning, 'the header "prefer" was ignored; it must be wait=N, in seconds')
    const session = new Session({ handler, record, transport, loop, now, mayWait, commandsMax: batchCommandsMax })
    whenClosed(raw, () => session.disconnected())
    session.sendHello()
    let bytes = 0
    request.on('data', (chunk: Buffer) => {
      if (bytes > bodyBytesMax) return
      bytes += chunk.length
      if (bytes > bodyBytesMax) {
        handler.onOversizedWrite?.(record)
        session.refuse(new RingholdError('RINGHOLD_VALUE_TOO_LARGE'))
      } else session.receive(isFromWire(request) ? chunk : new Uint8Array(chunk))
    })
    request.on('end', () => session.finish())
  })
  done()
}

interface ReplyTransportOptions {
  readonly request: IncomingMessage
  readonly raw: ServerResponse
  readonly ring: string
  /** Called each time a write to the connection completes. */
  readonly onSent: () => void
}

/** A session transport that writes to an HTTP response. It buffers the reply until it is complete or too large. */
class ReplyTransport implements Transport {
  readonly #request: IncomingMessage
  readonly #raw: ServerResponse
  readonly #onSent: () => void
  /**
   * The number of bytes that have been written but not sent yet. Node's own count cannot be used: for a pipelined
   * response, it emits `drain` only once, while the count is still too high.
   */
  #unsentBytes = 0
  #held: Uint8Array[] = []
  #heldBytes = 0

  constructor({ request, raw, ring, onSent }: ReplyTransportOptions) {
    this.#request = request
    this.#raw = raw
    this.#onSent = onSent
    raw.setHeader('content-type', framesContentType)
    raw.setHeader('cache-control', 'no-store')
    raw.setHeader(headerNames.ring, ring)
  }

  send(bytes: Uint8Array, done?: () => void): boolean {
    if (!this.#raw.headersSent) {
      // Keep a copy of the reply bytes, so that their pooled buffer can be released for other connections at once.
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

  sendProgress(): number | undefined {
    return this.#unsentBytes === 0 ? undefined : sendProgressOf(this.#request.socket)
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
    abortResponse(this.#raw)
  }

  #write(bytes: Uint8Array, done?: () => void): void {
    this.#unsentBytes += bytes.length
    this.#raw.write(bytes, () => {
      this.#unsentBytes -= bytes.length
      done?.()
      this.#onSent()
    })
  }
}
