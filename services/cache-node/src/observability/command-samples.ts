/** CommandSamples are what a node learns of its commands by looking at some of them: which keys are hot, and how long they take. */
import type { ByteCommand } from '@ringhold/sdk/protocol'
import { Histogram } from './histogram.ts'
import { HotKeys } from './hot-keys.ts'

/** From a hit in the store to the longest time that a client waits by default. */
const boundsSeconds = [
  0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 2.5,
]
const text = new TextDecoder()

export class CommandSamples {
  readonly hotKeys: HotKeys
  readonly reads = new Histogram(boundsSeconds)
  readonly writes = new Histogram(boundsSeconds)

  constructor(random: () => number, now: number) {
    this.hotKeys = new HotKeys(random, now)
  }

  /** note takes in a command that stands for `weight`, and returns what is to be called with the milliseconds that it took. */
  note({ cache, key, type }: ByteCommand, weight: number): (ms: number) => void {
    this.hotKeys.note(cache, text.decode(key), weight)
    const histogram = type === 'get' ? this.reads : this.writes
    return (ms) => histogram.add(ms, weight)
  }
}
