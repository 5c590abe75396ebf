/**
 * Decides when the nodes of `ringhold up --data` may act on a stop signal that came from another program.
 *
 * systemd and a machine's shutdown signal every process, in no fixed order. The nodes must then outlive the backup, but
 * a signal that was meant for one node must still make it leave. A node cannot tell the two apart, so it holds the
 * signal and reports it. The supervisor releases the held signals unless it is soon told to stop too.
 */

/**
 * How long the nodes defer their shutdown after the latest stop signal, if some node keeps running and can take over
 * the entries.
 */
const holdMs = 1_000
/**
 * How long the nodes defer their shutdown if all of them got a stop signal, so that stopping would lose all entries.
 */
const lastHoldMs = 5_000
/** A node that got a stop signal this recently may still be restarting, so it is not expected to take over entries. */
const restartsWithinMs = 10_000

export class SignalHold {
  readonly #signalledAt = new Map<string, number>()
  readonly #releases: (() => void)[] = []
  #timer: NodeJS.Timeout | undefined
  #isKept = false

  /**
   * Records that a node has received a stop signal and deferred it. `running` names all running nodes, and `release`
   * makes the node act on the signal.
   */
  add(node: string, running: readonly string[], release: () => void): void {
    const now = performance.now()
    this.#signalledAt.set(node, now)
    this.#releases.push(release)
    const isAnyStaying = running.some((name) => now - (this.#signalledAt.get(name) ?? -Infinity) > restartsWithinMs)
    clearTimeout(this.#timer)
    // `setImmediate` lets the supervisor first handle a stop signal of its own, which may still be pending when the
    // timer fires on a busy machine.
    this.#timer = setTimeout(() => setImmediate(() => this.#release()), isAnyStaying ? holdMs : lastHoldMs).unref()
  }

  /** Makes the nodes defer all present and future stop signals from other programs indefinitely. */
  keep(): void {
    this.#isKept = true
  }

  #release(): void {
    if (this.#isKept) return
    for (const release of this.#releases.splice(0)) release()
  }
}
