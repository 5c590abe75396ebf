/** Proxies the page's API requests to a node unchanged. The console implements no cache commands itself. */
import { setTimeout as pause } from 'node:timers/promises'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { errorCodeOf } from '../exit-code.ts'
import { httpClient, type NodeResponse } from '../fleet/http-client.ts'
import { failureReasonOf, fetchTopology, isConnectionRefused } from '../fleet/node-api.ts'
import { headersFor, type Target } from '../fleet/target.ts'

/** Timeout for a proxied request. It is long because counting or clearing a large cache takes time. */
const answerMsMax = 60_000
/** Timeout for checking which node responds at an address. */
const checkMsMax = 5_000
/** How long that check waits for one node before it also tries the next. */
const hedgeMs = 250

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
  for await (const target of checkedTargets(targets, token, silences)) {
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
 * Returns the seeds for a client of the fleet: the first target that leads to it, or all of them if the fleet is not
 * known yet. Rejects with RINGHOLD_NO_NODES if no target leads to the fleet.
 */
export async function clientSeedsOf(targets: readonly Target[], token: string | undefined): Promise<string[]> {
  if (targets.every(({ identity }) => identity === undefined)) return targets.map(({ url }) => url)
  for await (const target of checkedTargets(targets, token, [])) return [target.url]
  throw new RingholdError('RINGHOLD_NO_NODES')
}

/**
 * Yields the targets that may get a request, and adds the objections to the others to `silences`. A node that has just
 * fallen silent does not hold up the next ones.
 */
async function* checkedTargets(targets: readonly Target[], token: string | undefined, silences: string[]) {
  const waiting = [...targets]
  const checks = new Map<Target, Promise<readonly [Target, string | undefined]>>()
  while (waiting.length + checks.size > 0) {
    const next = waiting.shift()
    if (next)
      checks.set(
        next,
        objectionTo(next, token).then((objection) => [next, objection]),
      )
    const hedge = waiting.length > 0 ? [pause(hedgeMs, undefined, { ref: false })] : []
    const [target, objection] = (await Promise.race([...checks.values(), ...hedge])) ?? []
    if (target === undefined) continue
    checks.delete(target)
    if (objection === undefined) yield target
    else silences.push(`${target.url}: ${objection}`)
  }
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
