/** Chooses the node for a client's pub/sub connection, and opens the connection. */
import type { Fleet } from '../fleet/fleet.ts'
import { shuffled } from '../fleet/topology-refresher.ts'
import type { Settings } from '../options.ts'
import { channelProtocol, RingholdError } from '../protocol/index.ts'
import { now } from '../time/timers.ts'
import { connectionFailure } from '../transport/attempt.ts'
import { type Credentials, unauthorized } from '../transport/credentials.ts'
import { type Opened, upgradeWith } from '../transport/upgrade.ts'

export interface DialOptions {
  readonly fleet: Fleet
  readonly settings: Settings
  readonly credentials: Credentials
  readonly signal: AbortSignal
  /** The address of the previous connection, which is tried last. */
  readonly previous: string | undefined
  /** Takes over the connection, in the event-loop iteration in which it was opened. */
  readonly onOpen: (url: string, opened: Opened & { readonly knows: number }) => void
}

/**
 * Tries one node after the other. Returns undefined once a connection is open, and otherwise the reason, which is
 * retryable unless the nodes have refused this client.
 */
export async function dial(options: DialOptions): Promise<RingholdError | undefined> {
  const { settings, credentials, signal } = options
  const { connectTimeoutMs, tls } = settings
  const errors: RingholdError[] = []
  for (const url of candidatesOf(options)) {
    const request = { protocol: channelProtocol, connectTimeoutMs, signal, tls, reusesChunks: true }
    const upgraded = await upgradeWith(credentials, url, request)
    if (upgraded.type === 'upgraded') {
      options.onOpen(url, upgraded)
      return undefined
    }
    // The `token` function has failed.
    if (upgraded.error instanceof RingholdError) return upgraded.error
    const status = upgraded.type === 'declined' ? upgraded.status : undefined
    errors.push(status === 401 ? unauthorized(settings.token === undefined) : errorOf(url, status, upgraded.error))
    if (signal.aborted) break
  }
  const [cause] = errors.filter(({ retryable }) => retryable)
  const refusal = errors.find(({ code, retryable }) => !retryable && code !== 'RINGHOLD_UNSUPPORTED')
  if (cause === undefined || refusal !== undefined) return refusal ?? errors[0]
  const detail = `no node accepted a pub/sub connection; ${cause.facts.node}: ${cause.facts.detail}`
  return new RingholdError('RINGHOLD_NO_NODES', { detail, cause })
}

/** Returns the addresses to try: the members that are seeds, the other members, the other seeds, and those that fail. */
function candidatesOf({ fleet, settings: { seeds }, previous }: DialOptions): string[] {
  const members = new Set(fleet.urls.values())
  const rankOf = (url: string): number => {
    if (url === previous) return 4
    if (fleet.endpoint(url).breaker.state(now()) === 'open') return 3
    return members.has(url) ? Number(!seeds.includes(url)) : 2
  }
  return shuffled([...new Set([...members, ...seeds])]).sort((one, other) => rankOf(one) - rankOf(other))
}

function errorOf(node: string, status: number | undefined, cause: Error): RingholdError {
  if (status === undefined || status === 408 || status === 429 || (status >= 500 && status !== 501))
    return connectionFailure(node, { isSent: false, cause }).error
  if (status === 403) return new RingholdError('RINGHOLD_FORBIDDEN', { node, cause })
  if (status === 421) return new RingholdError('RINGHOLD_WRONG_HOST', { node, cause })
  return new RingholdError('RINGHOLD_UNSUPPORTED', {
    detail: `no node offers pub/sub; ${node} answered the upgrade to ${channelProtocol} with status ${status}`,
    advice: 'Upgrade the nodes to 0.4.0 or later, and let any proxy in front of them forward HTTP upgrades.',
    node,
  })
}
