/** Derives hot keys and latency histograms from a sample of the node's commands. */
import type { ByteCommand } from '@ringhold/sdk/protocol'
import { Histogram } from './histogram.ts'
import { HotKeys } from './hot-keys.ts'

/** Latency bucket bounds, ranging from a local cache hit to the client's default timeout. */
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

  /**
   * Records a sampled command that represents `weight` commands. Returns a callback to call with the command's duration
   * in milliseconds.
   */
  note({ cache, key, type }: ByteCommand, weight: number): (ms: number) => void {
    this.hotKeys.note(cache, text.decode(key), weight)
    const histogram = type === 'get' ? this.reads : this.writes
    return (ms) => histogram.add(ms, weight)
  }
}
