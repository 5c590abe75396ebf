import type { TokenDigest } from '../wire/messages.ts'

/**
 * A group of peers with equal digests for a token. One of them is pulled from, and the others are fallbacks. Groups
 * with different digests are pulled one after another.
 */
export interface Source {
  readonly digest: TokenDigest
  /** The peers of the group, starting with the one to pull from. */
  readonly peers: string[]
}

/** Groups the peers of each token by digest, with the largest entry count first. */
export function sourcesOf(digests: ReadonlyMap<string, readonly TokenDigest[]>): Map<number, Source[]> {
  const byToken = new Map<number, Source[]>()
  for (const [peer, held] of digests) {
    for (const digest of held) {
      const sources = byToken.get(digest.token)
      const alike = sources?.find((source) => isEqual(source.digest, digest))
      if (alike !== undefined) alike.peers.push(peer)
      else if (sources === undefined) byToken.set(digest.token, [{ digest, peers: [peer] }])
      else sources.push({ digest, peers: [peer] })
    }
  }
  for (const [token, sources] of byToken) {
    sources.sort((a, b) => b.digest.entries - a.digest.entries)
    // Rotating by token spreads the work across peers that hold the same entries.
    for (const { peers } of sources) peers.push(...peers.splice(0, token % peers.length))
  }
  return byToken
}

/** Returns whether two digests describe the same entries and the same version floor. */
export function isEqual(a: Omit<TokenDigest, 'token'>, b: Omit<TokenDigest, 'token'>): boolean {
  return a.floor?.version === b.floor?.version && a.entries === b.entries && a.low === b.low && a.high === b.high
}
