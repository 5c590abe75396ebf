/**
 * Decides when the nodes of `ringhold up --data` may act on a stop signal that came from another program.
 *
 * systemd and a machine's shutdown signal every process, in no fixed order. The nodes must then outlive the backup, but
 * a signal that was meant for one node must still make it leave. A node cannot tell the two apart, so it holds the
 * signal and reports it. The supervisor releases the held signals unless it is soon told to stop too.
 */

/** How long signals are held after the latest one, if another node stays to take over the entries. */
const holdMs = 1_000
/** How long signals are held if no node stays, so that releasing them loses all entries. */
const lastHoldMs = 5_000
/** A node that was signalled this recently does not count as staying, because it may still be restarting. */
const restartsWithinMs = 10_000

export class SignalHold {
  readonly #signalledAt = new Map<string, number>()
  readonly #releases: (() => void)[] = []
  #timer: NodeJS.Timeout | undefined
  #isKept = false

  /** Records that a node holds a signal. `running` names all running nodes, and `release` makes the node act on it. */
  add(node: string, running: readonly string[], release: () => void): void {
    const now = performance.now()
    this.#signalledAt.set(node, now)
    this.#releases.push(release)
    const isAnyStaying = running.some((name) => now - (this.#signalledAt.get(name) ?? -Infinity) > restartsWithinMs)
    clearTimeout(this.#timer)
    // On a busy machine the supervisor's own signal may be waiting behind the timer, so the event loop polls once more.
    this.#timer = setTimeout(() => setImmediate(() => this.#release()), isAnyStaying ? holdMs : lastHoldMs).unref()
  }

  /** Holds all present and future signals for good. */
  keep(): void {
    this.#isKept = true
  }

  #release(): void {
    if (this.#isKept) return
    for (const release of this.#releases.splice(0)) release()
  }
}
