import { test } from 'tap'
import { acceptingMsMax, lateMsMax, Overload, overloadTickMs, requestsMin } from '#node/net/load-shedding.js'

/** Simulates a node's event loop in virtual time. */
class Node {
  now = 5
  readonly loop = { iteration: 0 }
  readonly overload = new Overload({ loop: this.loop, now: () => this.now })
  #nextTickAt = this.now + overloadTickMs

  /**
   * Runs one event-loop iteration with `requests` requests, and returns how many were accepted. An accepted request
   * takes `workMs`, and a shed one takes `refusalMs`.
   */
  take(requests: number, workMs: number, refusalMs = 0): number {
    let taken = 0
    this.loop.iteration++
    for (let at = 0; at < requests; at++) {
      const isShed = this.overload.sheds()
      this.now += isShed ? refusalMs : workMs
      if (!isShed) taken++
    }
    if (this.now >= this.#nextTickAt) {
      this.overload.tick()
      this.#nextTickAt = this.now + overloadTickMs
    }
    return taken
  }
}

test('requests are shed once the event loop stays behind, not for one pause', async (t) => {
  const late = overloadTickMs + lateMsMax + 1
  const rows: [turnsMs: number[], sheds: boolean, requests?: number][] = [
    [[], false],
    [[overloadTickMs, overloadTickMs + lateMsMax, overloadTickMs + lateMsMax], false],
    [[60_000], false],
    [[late, overloadTickMs, late], false],
    [[late, late], true],
    [[late, late, late], false, requestsMin - 1],
    [[late, late, ...Array.from({ length: 10 }, () => overloadTickMs)], false],
  ]
  for (const [iterationsMs, sheds, requests = requestsMin] of rows) {
    const node = new Node()
    for (const ms of iterationsMs) node.take(requests, ms / requests)
    const taken = node.take(1_000, 1)
    t.equal(taken, sheds ? acceptingMsMax : 1_000, `${requests} requests in each of ${iterationsMs}`)
  }
})

test('at three times its capacity, a node keeps most of its throughput and answers promptly', async (t) => {
  const [workMs, refusalMs, durationMs, clientTimeoutMs] = [6, 0.5, 60_000, 2_000]
  const node = new Node()
  let [served, longestMs, arrived] = [0, 0, 0]
  while (node.now < durationMs) {
    const begunAt = node.now
    const come = Math.floor((3 * node.now) / workMs) - arrived
    arrived += come
    const taken = node.take(come, workMs, refusalMs)
    if (come === 0) node.now++
    // An accepted request waited for the previous iteration and for the requests ahead of it in this one.
    const ms = node.now - begunAt
    if (ms < clientTimeoutMs / 2) served += taken
    if (begunAt > durationMs / 2) longestMs = Math.max(longestMs, ms)
  }
  t.ok(served > (0.7 * durationMs) / workMs, `${served} of ${durationMs / workMs}`)
  t.ok(longestMs < clientTimeoutMs / 2, `iterations of ${Math.round(longestMs)} ms`)
})
