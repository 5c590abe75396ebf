/**
 * Counts large HTTP replies against the output account. The size of a batch, a listing, a hash or a get-and-touch is not
 * known in advance, so such a request waits for a small reservation, and its reply is counted when it is complete.
 */
import type { ServerResponse } from 'node:http'
import type { FastifyInstance, onRequestHookHandler, onSendHookHandler } from 'fastify'
import { type Account, allowanceBytes, Balance, type Holder } from '../../memory/account.ts'
import { abortResponse, isAborted, whenClosed } from '../../net/connection-end.ts'
import { sendProgressOf } from '../../runtime/tuning/send-progress.ts'

/** Returns the owner of a reply's memory, which closes when the response has been sent or its connection has closed. */
export function holderOf(response: ServerResponse, onAvailable = () => {}, hasDeadline = true): Holder {
  const { req: request } = response
  return {
    hasDeadline,
    onAvailable,
    progress: () => {
      // With nothing to send, the reply is queued behind another one, such as an event stream that never ends.
      if (response.headersSent) return request.socket.writableLength === 0 ? 0 : sendProgressOf(request.socket)
      return request.complete || request.isPaused() ? undefined : request.socket.bytesRead
    },
    close: () => abortResponse(response),
    whenClosed: (release) => whenClosed(response, release),
  }
}

/** Applies the account to the routes that match `hasLargeReply` and are registered after this call. */
export function countLargeReplies(
  app: FastifyInstance,
  account: Account,
  hasLargeReply: (route: string) => boolean,
): void {
  const replies = new WeakMap<ServerResponse, { readonly balance: Balance; next?: (() => void) | undefined }>()
  const resume = (response: ServerResponse): void => {
    const reply = replies.get(response)
    if (reply?.next === undefined || isAborted(response) || !reply.balance.reserve(2 * allowanceBytes)) return
    const { next } = reply
    reply.next = undefined
    next()
  }
  const admit: onRequestHookHandler = (_request, { raw: response }, next) => {
    const resumeSoon = () => setImmediate(resume, response)
    replies.set(response, {
      balance: replies.get(response)?.balance ?? new Balance(account, holderOf(response, resumeSoon, false)),
      next,
    })
    // A pipelined response gets the socket when all earlier ones have been sent.
    if (response.socket === null) response.once('socket', resumeSoon)
    else resume(response)
  }
  const count: onSendHookHandler = (_request, { raw: response }, payload, done) => {
    const balance = replies.get(response)?.balance
    balance?.hold(typeof payload === 'string' || payload instanceof Uint8Array ? payload.length : 0)
    balance?.cancel()
    done()
  }
  app.addHook('onRoute', (route) => {
    if (!hasLargeReply(`${route.method} ${route.url}`)) return
    // The first check keeps the body of a waiting request out of memory. The second is needed because the account may
    // have filled up while the body was read.
    route.onRequest = [route.onRequest ?? [], admit].flat()
    route.preHandler = [route.preHandler ?? [], admit].flat()
    route.onSend = [route.onSend ?? [], count].flat()
  })
}
