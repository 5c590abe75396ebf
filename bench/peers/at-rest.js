/** Measures the CPU use of idle servers, as a fraction of one core per server. */
import { setTimeout as pause } from 'node:timers/promises'

/**
 * Measures the idle CPU use of all kinds of servers at the same time. Call it after the servers have been under load.
 */
export async function atRest(servers, { settleMs, runMs }) {
  // Wait first, because V8 keeps collecting garbage and compiling for a while after the load stops.
  await pause(settleMs)
  const kinds = [...servers]
  const before = kinds.map(([, each]) => each.cpuMs())
  const begun = performance.now()
  await pause(runMs)
  const tookMs = performance.now() - begun
  return kinds.map(([kind, each], index) => ({
    kind,
    share: (each.cpuMs() - before[index]) / tookMs / each.children.length,
  }))
}

/** Formats the idle CPU use as one line of text. */
export function atRestTableOf(shares) {
  const parts = shares.map(({ kind, share }) => `${kind} ${(100 * share).toFixed(2)} %`)
  return parts.length === 0 ? '' : `idle CPU per server, as a share of one core: ${parts.join(', ')}\n`
}
