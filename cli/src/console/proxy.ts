/** Proxies the page's API requests to a node unchanged. The console implements no cache commands itself. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { errorCodeOf } from '../exit-code.ts'
import { httpClient, type NodeResponse } from '../fleet/http-client.ts'
import { failureReasonOf, fetchTopology, isConnectionRefused } from '../fleet/node-api.ts'
import { headersFor, type Target } from '../fleet/target.ts'

/** Timeout for a proxied request. It is long because counting or clearing a large cache takes time. */
const answerMsMax = 60_000
/** Timeout for checking which node responds at an address. */
const checkMsMax = 5_000
/**
 * How long an event stream stays open. A browser has only six connections to the console for all its tabs, so no tab may
 * keep one.
 */
const streamMs = 250

export interface ProxyRequest {
  readonly method: string
  /** The request path, including the query string. */
  readonly path: string
  readonly body: Buffer
  /** The access token to send to the node. */
  readonly token: string | undefined
}

/**
 * Sends a request to the first node of the fleet that accepts the connection. Rejects with RINGHOLD_NO_NODES if no node
 * does, and with RINGHOLD_CONNECTION_LOST if that node fails to respond.
 */
export async function proxyRequest(question: ProxyRequest, targets: readonly Target[]): Promise<NodeResponse> {
  const { method, path, body, token } = question
  const send = await httpClient()
  const silences: string[] = []
  for (const target of targets) {
    const objection = await objectionTo(target, token)
    if (objection !== undefined) {
      silences.push(`${target.url}: ${objection}`)
      continue
    }
    try {
      return await send(`${target.url}${path}`, {
        method,
        headers: { 'content-type': 'application/json', ...headersFor(target, token) },
        signal: AbortSignal.timeout(answerMsMax),
        ...(body.length > 0 && { body }),
      })
    } catch (error) {
      const silence = `${target.url}: ${failureReasonOf(error)}`
      // Try the next node only if this one refused the connection. After any other failure, it may have executed the
      // request.
      if (!isConnectionRefused(error)) throw new RingholdError('RINGHOLD_CONNECTION_LOST', { detail: silence })
      silences.push(silence)
    }
  }
  throw new RingholdError('RINGHOLD_NO_NODES', { detail: `no node responded (${silences.join('; ')})` })
}

/**
 * Proxies a node's event stream to the page for `streamMs`. Browsers reconnect automatically, and their `Last-Event-ID`
 * header is forwarded, so they miss no event.
 */
export async function proxyEvents(
  page: IncomingMessage,
  response: ServerResponse,
  { targets, token }: { readonly targets: readonly Target[]; readonly token: string | undefined },
): Promise<void> {
  const listening = new AbortController()
  response.on('close', () => listening.abort())
  const send = await httpClient()
  const lastEventId = page.headers['last-event-id']
  for (const target of targets) {
    if ((await objectionTo(target, token)) !== undefined) continue
    const headers = {
      ...headersFor(target, token),
      ...(lastEventId !== undefined && { 'last-event-id': String(lastEventId) }),
    }
    const opening = new AbortController()
    const timer = setTimeout(() => opening.abort(), answerMsMax)
    const signal = AbortSignal.any([listening.signal, opening.signal])
    const answer = await send(`${target.url}/v1/events`, { headers, signal }).catch(() => undefined)
    clearTimeout(timer)
    if (answer?.statusCode !== 200) {
      await answer?.body.dump()
      continue
    }
    response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' })
    const { body } = answer
    const end = () => {
      body.unpipe(response)
      response.end()
    }
    body.on('error', end).pipe(response, { end: false })
    body.on('end', end)
    setTimeout(end, streamMs).unref()
    return
  }
  throw new RingholdError('RINGHOLD_NO_NODES')
}

/**
 * Returns the seeds for a client of the fleet: the first target that leads to it, or all of them if the fleet is not
 * known yet. Rejects with RINGHOLD_NO_NODES if no target leads to the fleet.
 */
export async function clientSeedsOf(targets: readonly Target[], token: string | undefined): Promise<string[]> {
  if (targets.every(({ identity }) => identity === undefined)) return targets.map(({ url }) => url)
  for (const target of targets) if ((await objectionTo(target, token)) === undefined) return [target.url]
  throw new RingholdError('RINGHOLD_NO_NODES')
}

/**
 * Returns the reason why a request must not go to a target, or undefined if it may. It reads the topology first, because
 * a joining node has no fleet ID with which to refuse the request, and a client must get only seeds of this fleet. The
 * page gets to see a refused access token.
 */
async function objectionTo(target: Target, token: string | undefined): Promise<string | undefined> {
  if (target.identity === undefined) return undefined
  return fetchTopology(target, { timeoutMs: checkMsMax, token }).then(
    () => undefined,
    (error: unknown) => (errorCodeOf(error) === 'RINGHOLD_UNAUTHORIZED' ? undefined : failureReasonOf(error)),
  )
}
