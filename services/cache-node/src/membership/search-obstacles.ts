/** Explains to an operator why a node is still looking for its fleet, and what to do about it. */
import type { SeedRejection, SeedSilence } from './seeds.ts'

/** A Kubernetes pod that waits for silent seeds without a limit. */
export interface WaitingPod {
  readonly namespace: string | undefined
}

export function describeRejection({ url, detail }: SeedRejection): string {
  return (
    `this node stays unready and keeps trying, because the running node at the seed ${url} rejects it (${detail}). ` +
    "Give this node the fleet's RINGHOLD_SECRET and TLS settings. To replace a secret, list both the new and the old one, " +
    'or stop all old nodes, which loses their entries. If another fleet now has that address, remove it from RINGHOLD_SEEDS'
  )
}

export function describeSilence(silence: SeedSilence, joinTimeoutMs: number): string {
  return `${causesOf(silence)} If it reaches no other node within ${joinTimeoutMs} ms of its start (RINGHOLD_JOIN_TIMEOUT_MS), it starts alone and without entries`
}

export function describeSilenceInPod(silence: SeedSilence, { namespace }: WaitingPod): string {
  const wait = `${causesOf(silence)} It waits without a limit, because RINGHOLD_JOIN_TIMEOUT_MS is not set, and a rollout would empty the cache if it started alone`
  if (silence.urls.length === 0) return wait
  const addresses = new Set(silence.urls.map((url) => new URL(url).hostname.replace(/^\[|\]$/g, '')))
  const kubectl = namespace === undefined ? 'kubectl' : `kubectl --namespace ${namespace}`
  return (
    `${wait}. Do not delete pods that are running, because they hold the entries. If their hosts are really off, remove them with: ` +
    `for ip in ${[...addresses].join(' ')}; do ${kubectl} delete pod --force --field-selector status.podIP=$ip; done`
  )
}

function causesOf({ hosts, urls }: SeedSilence): string {
  const causes = hosts.map((host) => `the DNS lookup of ${host} fails`)
  if (urls.length > 0) causes.push(`there is no response from ${urls.join(', ')}`)
  return `this node waits for its seeds, because ${causes.join(', and ')}. Check the network and the firewall.`
}
