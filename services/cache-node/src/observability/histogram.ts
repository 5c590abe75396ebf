/** Histogram counts durations by upper bounds, as Prometheus reads them. */
export class Histogram {
  /** In seconds, rising. What takes longer is in `count` alone. */
  readonly bounds: readonly number[]
  /** How many took longer than the bound before, and no longer than this one. */
  readonly counts: number[]
  count = 0
  sumSeconds = 0

  constructor(bounds: readonly number[]) {
    this.bounds = bounds
    this.counts = bounds.map(() => 0)
  }

  /** add counts one duration, which may stand for several. */
  add(ms: number, weight = 1): void {
    const seconds = ms / 1_000
    this.count += weight
    this.sumSeconds += weight * seconds
    const at = this.bounds.findIndex((bound) => seconds <= bound)
    if (at >= 0) this.counts[at] = (this.counts[at] as number) + weight
  }
}
