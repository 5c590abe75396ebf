/**
 * Detects hot keys, which receive a large share of the commands. Commands are sampled at a rate that falls as the load
 * rises. The Space-Saving sketch (Metwally, Agrawal and El Abbadi, 2005) tracks the most frequent sampled keys in a
 * fixed number of counters:
 *
 *      tracked key ─► increments its counter
 *      new key     ─► takes over the smallest counter, and records the old count as its error bound
 *
 * Every key with more than 1/countersMax of the samples is tracked. Counts are halved periodically, so keys that are no
 * longer hot fade out.
 */

import type { ByteCommand } from '@ringhold/sdk/protocol'
import { Histogram } from './histogram.ts'

/** A hot key, with a lower bound for the number of commands per second that it receives. */
export interface HotKey {
  readonly cache: string
  readonly key: string
  readonly perSecond: number
}

interface Counter {
  readonly cache: string
  readonly key: string
  count: number
  error: number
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
  readonly #counters = new Map<string, Counter>()
  /** The sampling interval: on average, one in this many commands is sampled. */
  #interval = 1
  /** The number of commands until the next sample. */
  #untilNextSample = 1
  #samples = 0
  #total = 0
  /** A lower bound for the smallest counter, which lets the search for that counter stop early. */
  #least = 0
  #halvedAt: number
  /**
   * The length of time that the counts from before `#halvedAt` represent. It is halved whenever the counts are halved,
   * so that count / time remains the rate of commands.
   */
  #pastMs = 0

  /** `random` must return numbers in [0, 1). */
  constructor(random: () => number, now: number) {
    this.#random = random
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

  record(cache: string, key: string, weight: number): void {
    this.#total += weight
    // Cache names cannot contain a slash, so this ID is unambiguous.
    const id = `${cache}/${key}`
    const known = this.#counters.get(id)
    if (known !== undefined) {
      known.count += weight
      return
    }
    let error = 0
    if (this.#counters.size === countersMax) {
      const [smallest, counter] = this.#smallest()
      error = counter.count
      this.#counters.delete(smallest)
    } else this.#least = Math.min(this.#least, weight)
    this.#counters.set(id, { cache, key, count: error + weight, error })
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
    this.#least /= 2
    for (const [id, counter] of this.#counters) {
      counter.count /= 2
      counter.error /= 2
      if (counter.count < 1) this.#counters.delete(id)
    }
  }

  /** Returns the hot keys, hottest first. */
  top(now: number): HotKey[] {
    const seconds = Math.max(1, (this.#pastMs + now - this.#halvedAt) / 1_000)
    return [...this.#counters.values()]
      .map(({ cache, key, count, error }) => ({ cache, key, count: count - error }))
      .filter(({ count }) => count >= shareMin * this.#total)
      .sort((a, b) => b.count - a.count)
      .slice(0, hotKeysMax)
      .map(({ cache, key, count }) => ({ cache, key, perSecond: Math.round((10 * count) / seconds) / 10 }))
  }

  /** Returns the smallest counter. It is usually the first in the map, because a reused counter moves to the end. */
  #smallest(): [id: string, counter: Counter] {
    let smallest: [string, Counter] | undefined
    for (const each of this.#counters) {
      if (smallest === undefined || each[1].count < smallest[1].count) smallest = each
      if (smallest[1].count <= this.#least) break
    }
    const [, { count }] = smallest as [string, Counter]
    this.#least = count
    return smallest as [string, Counter]
  }
}

/** Latency bucket bounds, ranging from a local cache hit to the client's default timeout. */
const boundsSeconds = [
  0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 2.5,
]
/** `ignoreBOM` keeps a leading U+FEFF, which is a part of the key. */
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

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
  record({ cache, key, type }: ByteCommand, weight: number): (ms: number) => void {
    this.hotKeys.record(cache, decoder.decode(key), weight)
    const histogram = type === 'get' ? this.reads : this.writes
    return (ms) => histogram.add(ms, weight)
  }
}
