/**
 * Generates Zipf-distributed ranks, where rank 0 is the most frequent. This models real caches, in which a few keys
 * receive most of the traffic.
 *
 * Source: Gray et al., "Quickly generating billion-record synthetic databases" (SIGMOD 1994), with YCSB's skew of 0.99.
 * Setup is linear in the number of ranks, and each sample takes constant time.
 */
const skew = 0.99

/** Returns a function that maps a uniform random number in [0, 1) to a rank from 0 to `ranks` − 1. */
export function zipf(ranks: number): (draw: number) => number {
  const total = harmonic(ranks)
  const exponent = 1 / (1 - skew)
  const eta = (1 - (2 / ranks) ** (1 - skew)) / (1 - harmonic(2) / total)
  return (draw) => {
    const scaled = draw * total
    if (scaled < 1) return 0
    if (scaled < harmonic(2)) return Math.min(1, ranks - 1)
    return Math.min(ranks - 1, Math.floor(ranks * (eta * draw - eta + 1) ** exponent))
  }
}

/** Returns the sum of 1 / rank^skew for rank = 1 to `ranks`. */
function harmonic(ranks: number): number {
  let sum = 0
  for (let rank = 1; rank <= ranks; rank++) sum += 1 / rank ** skew
  return sum
}
