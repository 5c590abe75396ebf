/**
 * Tracks whether this node is healthy enough to judge its peers (Lifeguard's local health multiplier, Dadgar et al.,
 * arXiv 1707.00788).
 *
 * Signs of a local problem raise the score: late ticks, unanswered requests for indirect probes, and being falsely
 * suspected. Each gossip round without such a sign lowers it. Probe and suspicion timeouts are multiplied by 1 + score.
 */
export class LocalHealth {
  readonly #scoreMax: number
  #score = 0
  #wasDegraded = false

  constructor(scoreMax: number) {
    this.#scoreMax = scoreMax
  }

  /** The multiplier for probe and suspicion timeouts. It is 1 while this node is healthy. */
  get multiplier(): number {
    return 1 + this.#score
  }

  degrade(): void {
    this.#score = Math.min(this.#scoreMax, this.#score + 1)
    this.#wasDegraded = true
  }

  /** Lowers the score unless a local problem occurred since the last call. Called once per gossip round. */
  round(): void {
    if (!this.#wasDegraded) this.#score = Math.max(0, this.#score - 1)
    this.#wasDegraded = false
  }
}
