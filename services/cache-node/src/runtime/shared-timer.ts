/**
 * A shared timer is the one timer of what a node does now and then. At rest a node does next to nothing but wake up, and to
 * wake up takes most of the time of what is then done: whatever can wait for the next beat is done in one go with the rest.
 *
 *      beats     │     │     │     │     │     │        every 100 ms
 *      gossip    ●     ●     ●     ●     ●     ●
 *      rooms     ●                             ●        every 500 ms
 */

import { Histogram } from '../observability/histogram.ts'

/** beatMs is the time between two beats, in milliseconds. */
export const beatMs = 100

/** A beat that comes so much too late shows that the event loop is behind; it counts as such until so long afterwards. */
const behindMs = 100
const behindForMs = 5_000

/** In seconds. */
const delayBounds = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 5]

interface Part {
  readonly everyBeats: number
  readonly play: () => void
}

export class SharedTimer {
  /** By how much beats come too late, since the event loop has other things to do. */
  readonly delays = new Histogram(delayBounds)
  readonly #parts = new Set<Part>()
  #beats = 0
  #timer: NodeJS.Timeout | undefined
  #beatAt = 0
  #lateAt = Number.NEGATIVE_INFINITY

  /** Whether the event loop is behind, or was a moment ago: what comes from sockets may have waited there for long. */
  get isBehind(): boolean {
    // Sockets may be read before the late beat comes.
    const isLate = this.#timer !== undefined && performance.now() - this.#beatAt >= beatMs + behindMs
    return isLate || this.#beatAt - this.#lateAt < behindForMs
  }

  /**
   * every calls `play` every `ms` milliseconds, rounded to whole beats, one at least: the first time with the beat that all
   * parts of that interval share, that long from now at the latest. It returns what ends that. The process stays alive until
   * every part has ended.
   */
  every(ms: number, play: () => void): () => void {
    const part = { everyBeats: Math.max(1, Math.round(ms / beatMs)), play }
    this.#parts.add(part)
    if (this.#timer === undefined) {
      this.#beatAt = performance.now()
      this.#timer = setInterval(() => this.#beat(), beatMs)
    }
    return () => {
      this.#parts.delete(part)
      if (this.#parts.size > 0) return
      clearInterval(this.#timer)
      this.#timer = undefined
    }
  }

  #beat(): void {
    this.#beats++
    const now = performance.now()
    const delayMs = Math.max(0, now - this.#beatAt - beatMs)
    this.delays.add(delayMs)
    this.#beatAt = now
    if (delayMs >= behindMs) this.#lateAt = now
    for (const { everyBeats, play } of this.#parts) if (this.#beats % everyBeats === 0) play()
  }
}
