/**
 * Detects hot keys, which receive a large share of the commands. Commands are sampled at a rate that falls as the load
 * rises. The Space-Saving sketch (Metwally, Agrawal and El Abbadi, 2005) tracks the most frequent sampled keys in a
 * fixed number of counters:
 *
 *      tracked key ─► increments its counter
 *      new key     ─► takes over the smallest counter, and records the old count as its error bound
 *
 * Every key with more than 1/countersMax of the samples is tracked. Counts are halved periodically, so keys that are no
 * longer hot fade out. Most samples are of keys that never come again, so a key is tracked by its 32-bit fingerprint,
 * and decoded only when it is hot.
 */

import type { CommandView } from '@ringhold/sdk/internal/protocol'
import { type ByteRange, hash32, hash32Range } from '@ringhold/sdk/ring'
import { keyTextOf } from './command-timer.ts'
import { Histogram } from './histogram.ts'

/** A hot key, with a lower bound for the number of commands per second that it receives. */
export interface HotKey {
  readonly cache: string
  readonly key: string
  readonly perSecond: number
}

const countersMax = 256
/** The sampling rate is halved when this many samples are taken within one tick (half a second). */
const samplesPerTickMax = 100
const halveEveryMs = 10_000
/** A key must receive at least this fraction of all commands to count as hot. */
const shareMin = 0.01
/** The maximum number of hot keys that are reported. */
export const hotKeysMax = 10

export class HotKeys {
  readonly #random: () => number
  readonly #seed: number
  /** The fields of the counters, one array for each. */
  readonly #fingerprints = new Int32Array(countersMax)
  readonly #counts = new Float64Array(countersMax)
  readonly #errors = new Float64Array(countersMax)
  readonly #names = new Array<Pick<HotKey, 'cache' | 'key'> | undefined>(countersMax).fill(undefined)
  /** The sampling interval: on average, one in this many commands is sampled. */
  #interval = 1
  /** The number of commands until the next sample. */
  #untilNextSample = 1
  #samples = 0
  #total = 0
  /** A lower bound for the smallest counter, which lets the search for that counter stop early. */
  #least = 0
  /** The counter that was last given to a new key. */
  #reusedAt = 0
  #halvedAt: number
  /**
   * The length of time that the counts from before `#halvedAt` represent. It is halved whenever the counts are halved,
   * so that count / time remains the rate of commands.
   */
  #pastMs = 0

  /** `random` must return numbers in [0, 1). */
  constructor(random: () => number, now: number) {
    this.#random = random
    this.#seed = (random() * 2 ** 32) | 0
    this.#halvedAt = now
  }

  /**
   * Decides whether to sample the next command. Returns the number of commands that the sample represents, or 0 to skip
   * it. This is cheap enough to call for every command.
   */
  next(): number {
    if (--this.#untilNextSample > 0) return 0
    const every = this.#interval
    // Randomize the interval, because sampling every nth command would be biased when clients cycle through their keys.
    this.#untilNextSample = 1 + Math.floor(this.#random() * (2 * every - 1))
    if (++this.#samples >= samplesPerTickMax) {
      this.#samples = 0
      this.#interval = 2 * every
    }
    return every
  }

  record(cache: string, key: ByteRange, weight: number): void {
    this.#total += weight
    const fingerprint = hash32Range(key, hash32(cache, this.#seed)) | 0
    let at = this.#fingerprints.indexOf(fingerprint)
    if (at === -1) {
      at = this.#smallest()
      this.#reusedAt = at
      this.#least = this.#counts[at] as number
      this.#fingerprints[at] = fingerprint
      this.#errors[at] = this.#least
      this.#names[at] = undefined
    }
    this.#counts[at] = (this.#counts[at] as number) + weight
    // A key's share of the commands can rise only when it is sampled.
    if (this.#isHot(at)) this.#names[at] ??= { cache, key: keyTextOf(key) }
  }

  /** Adapts the sampling rate and decays the counts. Call it twice per second. */
  tick(now: number): void {
    if (this.#samples < samplesPerTickMax / 4 && this.#interval > 1) {
      this.#interval /= 2
      this.#untilNextSample = Math.min(this.#untilNextSample, this.#interval)
    }
    this.#samples = 0
    if (now - this.#halvedAt < halveEveryMs) return
    this.#pastMs = (this.#pastMs + now - this.#halvedAt) / 2
    this.#halvedAt = now
    this.#total /= 2
    this.#least = 0
    for (const [at, count] of this.#counts.entries()) {
      const factor = count < 2 ? 0 : 0.5
      this.#counts[at] = factor * count
      this.#errors[at] = factor * (this.#errors[at] as number)
      if (factor === 0) this.#names[at] = undefined
    }
  }

  /** Returns the hot keys of the selected caches, hottest first. */
  top(now: number, includesCache: (cache: string) => boolean = () => true): HotKey[] {
    const seconds = Math.max(1, (this.#pastMs + now - this.#halvedAt) / 1_000)
    return this.#names
      .flatMap((name, at) => (name !== undefined && this.#isHot(at) ? { ...name, count: this.#certainCount(at) } : []))
      .filter(({ cache }) => includesCache(cache))
      .sort((a, b) => b.count - a.count)
      .slice(0, hotKeysMax)
      .map(({ cache, key, count }) => ({ cache, key, perSecond: Math.round((10 * count) / seconds) / 10 }))
  }

  /** Returns a counter's value without the part that it inherited from other keys. */
  #certainCount(at: number): number {
    return (this.#counts[at] as number) - (this.#errors[at] as number)
  }

  #isHot(at: number): boolean {
    return this.#certainCount(at) >= shareMin * this.#total
  }

  /** Returns the index of the smallest counter. It usually follows the one that was reused last. */
  #smallest(): number {
    const counts = this.#counts
    let smallest = this.#reusedAt
    for (let step = 1; step < countersMax && (counts[smallest] as number) > this.#least; step++) {
      const at = (this.#reusedAt + step) % countersMax
      if ((counts[at] as number) < (counts[smallest] as number)) smallest = at
    }
    return smallest
  }
}

/** Latency bucket bounds, ranging from a local cache hit to the client's default timeout. */
const boundsSeconds = [
  0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 2.5,
]

/** Derives hot keys and latency histograms from a sample of the node's commands. */
export class CommandSamples {
  readonly hotKeys: HotKeys
  readonly reads = new Histogram(boundsSeconds)
  readonly writes = new Histogram(boundsSeconds)

  constructor(random: () => number, now: number) {
    this.hotKeys = new HotKeys(random, now)
  }

  /**
   * Records a sampled command that represents `weight` commands. Returns a callback to call with the command's duration
   * in milliseconds.
   */
  record(command: CommandView, weight: number): (ms: number) => void {
    this.hotKeys.record(command.cache, command, weight)
    const histogram = command.type === 'get' ? this.reads : this.writes
    return (ms) => histogram.add(ms, weight)
  }
}
