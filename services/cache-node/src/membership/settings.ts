/**
 * Tuning parameters of the membership protocol. The defaults suit fleets of 1 to 1,000 nodes within one region: all
 * nodes detect a crash within 2.5 s and a frozen process within 7 s. In the formulas, N is the number of live members.
 *
 * Unless stated otherwise, durations are milliseconds of awake time (see `AwakeClock`), which excludes pauses of this
 * process. A node whose event loop was blocked therefore does not blame its peers for missing replies.
 */
export interface MembershipSettings {
  /** How often `tick()` is called. A lower value makes deadlines more precise, but wakes an idle process more often. */
  readonly tickIntervalMs: number
  /**
   * How often a node increments its heartbeat and gossips. A lower value detects unresponsive nodes sooner, and uses
   * proportionally more bandwidth.
   */
  readonly gossipIntervalMs: number
  /** The fraction by which each gossip interval varies randomly, so that nodes do not gossip in lockstep. */
  readonly gossipJitter: number
  /**
   * How many peers receive each gossip round and each urgent broadcast. An update needs about log(N) / log(fanout + 1)
   * hops, so a higher value spreads it faster, and uses proportionally more bandwidth.
   */
  readonly fanout: number
  /**
   * How many heartbeats of other members one gossip message carries, most recently updated first. Each takes about 20
   * bytes. If the fleet has more members than this, a higher value keeps heartbeats fresher.
   */
  readonly heartbeatsPerMessage: number
  /**
   * Each node sends a broadcast retransmitFactor × ceil(log2(N + 1)) times. A higher value makes it less likely that a
   * node misses an update, at about 250 bytes per transmission.
   */
  readonly retransmitFactor: number
  /**
   * The minimum time between two urgent broadcasts, which send status changes without waiting for the next gossip
   * round. A lower value spreads a burst of changes a few milliseconds sooner, but sends more messages.
   */
  readonly urgentGapMs: number
  /**
   * The timeout of every request to a peer, scaled by the local health multiplier. A lower value detects unresponsive
   * nodes sooner. Below about three TCP retransmission timeouts (200 ms each on Linux), packet loss looks like a crash.
   */
  readonly probeTimeoutMs: number
  /**
   * How many nodes are asked for an indirect probe after a direct probe fails. A higher value reduces false suspicions
   * caused by one bad link, at 4 messages per indirect probe.
   */
  readonly indirectProbeCount: number
  /** The minimum number of failed probes, direct and indirect, before a member becomes a suspect. */
  readonly missesMin: number
  /**
   * The minimum time that a suspect has to refute, scaled by the local health multiplier. A lower value declares
   * members dead sooner, with more false positives.
   */
  readonly suspicionMinMs: number
  /**
   * An unconfirmed suspicion lasts suspicionMaxMs × max(1, log10 N), scaled by the local health multiplier. Each
   * confirmation by another node shortens it, down to `suspicionMinMs`.
   */
  readonly suspicionMaxMs: number
  /**
   * How many confirmations by other nodes (at most N − 2) reduce the suspicion timeout to its minimum. Values above 3
   * act like 3, because a gossiped record lists at most four accusers.
   */
  readonly suspicionConfirmations: number
  /**
   * A member is probed when its heartbeat has not advanced for max(staleAfterMs × max(1, log2(N) / 3), 8 × the measured
   * refresh interval). A stale heartbeat has no other consequence. A lower value finds an unresponsive node sooner in
   * large fleets, but probes healthy nodes more often.
   */
  readonly staleAfterMs: number
  /**
   * The maximum local health score (Lifeguard). While this node is slow, its timeouts are multiplied by up to 1 +
   * healthMax. With 0, timeouts are never extended.
   */
  readonly healthMax: number
  /**
   * If the process is paused for longer than this, the node serves no commands until a peer has replied to it. Must be
   * less than the shortest time in which peers can declare an unresponsive node dead, which is 2 × probeTimeoutMs +
   * suspicionMinMs.
   */
  readonly fenceAfterMs: number
  /**
   * How long a node may be partitioned or paused, in milliseconds of real time, before its entries count as outdated.
   * This is half the lifetime of a tombstone. A higher value keeps entries through longer outages, at the risk of
   * resurrecting deleted ones.
   */
  readonly outageMsMax: number
  /**
   * How long members that died or left stay in the member list, in milliseconds of real time, so that old gossip cannot
   * revive them.
   */
  readonly rememberMs: number
  /**
   * How often the node tries to reconnect to dead members and to seeds that are not live members. This bounds how long
   * the two sides of a healed partition take to merge.
   */
  readonly reconnectMs: number
  /**
   * The maximum number of dead members contacted per second. With more than 10 times this many dead members, each is
   * contacted less often than every `reconnectMs`.
   */
  readonly reconnectsPerSecond: number
  /**
   * The backoff before a missing seed is resolved and contacted again. For any other seed, it doubles up to
   * `reconnectMs` once the node has joined.
   */
  readonly seedRetryMs: number
  /**
   * The maximum backoff between seed retries while the node has no peers. A lower value merges separately started nodes
   * sooner, at one DNS lookup per retry.
   */
  readonly aloneRetryMs: number
  /**
   * How long a joining node waits for other nodes when all its seeds resolve to itself. A lower value makes the first
   * node ready sooner, but makes it more likely that a fleet starts as several separate parts.
   */
  readonly aloneAfterMs: number
  /**
   * How often the node exchanges full member lists with a random peer, even if no difference is known. Above 32 nodes,
   * the interval is multiplied by 1 + ceil(log2(N / 32)).
   */
  readonly syncIntervalMs: number
  /** Signs of failure, such as a broken connection, trigger at most one probe of a member within this time. */
  readonly hintGapMs: number
  /**
   * The maximum size of the member list, including dead members. At the limit, the oldest dead members are evicted
   * first, and then new members are rejected.
   */
  readonly membersMax: number
  /**
   * The maximum number of concurrent requests to peers. At the limit, gossip rounds are skipped, and a probe that
   * cannot be sent counts against this node's own health.
   */
  readonly exchangesMax: number
  /** The maximum number of members that this node probes concurrently. */
  readonly probeRoundsMax: number
  /** The maximum number of concurrent indirect probes that this node runs on behalf of other nodes. */
  readonly indirectProbesMax: number
}

export const defaultSettings: MembershipSettings = {
  tickIntervalMs: 100,
  gossipIntervalMs: 500,
  gossipJitter: 0.1,
  fanout: 3,
  heartbeatsPerMessage: 60,
  retransmitFactor: 3,
  urgentGapMs: 50,
  probeTimeoutMs: 1_000,
  indirectProbeCount: 3,
  missesMin: 3,
  suspicionMinMs: 1_000,
  suspicionMaxMs: 3_000,
  suspicionConfirmations: 3,
  staleAfterMs: 2_000,
  healthMax: 8,
  fenceAfterMs: 2_500,
  outageMsMax: 300_000,
  rememberMs: 86_400_000,
  reconnectMs: 10_000,
  reconnectsPerSecond: 4,
  seedRetryMs: 300,
  aloneRetryMs: 2_000,
  aloneAfterMs: 3_000,
  syncIntervalMs: 30_000,
  hintGapMs: 1_000,
  membersMax: 4_096,
  exchangesMax: 256,
  probeRoundsMax: 32,
  indirectProbesMax: 64,
}

/** Returns the given settings with defaults filled in. Throws a TypeError if they contradict each other. */
export function settingsOf(chosen: Partial<MembershipSettings> = {}): MembershipSettings {
  const settings = { ...defaultSettings, ...chosen }
  const declaredDeadMs = 2 * settings.probeTimeoutMs + settings.suspicionMinMs
  if (settings.fenceAfterMs >= declaredDeadMs) {
    throw new TypeError(`fenceAfterMs must be below 2 × probeTimeoutMs + suspicionMinMs = ${declaredDeadMs}`)
  }
  return settings
}

/** Returns how long a node without seeds waits for a running fleet, whose members retry it every `seedRetryMs`. */
export function unseededWaitMs(settings: MembershipSettings): number {
  return 4 * settings.seedRetryMs
}

/** Returns the silence after which a node counts as cut off. It ends before any probe of that node can have timed out. */
export function cutOffAfterMs(settings: MembershipSettings): number {
  return 0.8 * settings.probeTimeoutMs
}

/** Returns how many times a node transmits each broadcast in a fleet with the given number of live members. */
export function retransmitLimit(settings: MembershipSettings, members: number): number {
  return settings.retransmitFactor * Math.ceil(Math.log2(members + 1))
}

/**
 * Returns the time after which a broadcast has very likely reached all members: one gossip interval per doubling of the
 * fleet size.
 */
export function spreadMs(settings: MembershipSettings, members: number): number {
  return settings.gossipIntervalMs * Math.max(2, Math.ceil(Math.log2(members + 1)))
}

/** Returns the interval between exchanges of the full member list. It grows with the fleet to limit the bandwidth. */
export function pushPullIntervalMs(settings: MembershipSettings, members: number): number {
  return settings.syncIntervalMs * (1 + Math.max(0, Math.ceil(Math.log2(members / 32))))
}

/** How long a node waits for its peers to acknowledge a leave announcement. */
export const announceMsMax = 500
