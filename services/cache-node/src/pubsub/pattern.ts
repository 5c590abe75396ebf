/** A subscription's pattern. It rules most channels out by its literal parts, before it runs the glob. */
import { channelBytesMax } from '@ringhold/sdk/internal/protocol'
import { Glob } from '../scans/glob.ts'
import { covers, type Grants } from './grants.ts'
import { interestSlotOf } from './interest.ts'

/** The most comparisons of one pattern with one channel. Only a pattern that backtracks a lot needs this many. */
export const patternStepsMax = 4_096

const channelBytes = new Uint8Array(channelBytesMax)
let [lastChannel, lastBytes] = ['', channelBytes.subarray(0, 0)]

export class Pattern {
  /** The cost of the last call of `matches`, in comparisons. */
  steps = 0
  readonly #text: string
  readonly #glob: Glob
  readonly #literal: string

  constructor(text: string) {
    this.#text = text
    this.#glob = globOf(text)
    this.#literal = this.#glob.longestLiteral()
  }

  /** Returns whether a channel matches, or undefined if that would take too many steps. */
  matches(channel: string): boolean | undefined {
    const glob = this.#glob
    // The native string functions compare several bytes in the time of one step.
    this.steps = 1 + (glob.prefix.length >>> 3)
    // As in Redis, not even `*` matches the empty channel.
    if (channel === '') return this.#text === ''
    if (!channel.startsWith(glob.prefix)) return false
    if (this.#literal !== '') {
      // Any publisher chooses this length, so the search must not be able to use up the subscriber's share.
      this.steps += channel.length >>> 6
      if (!channel.includes(this.#literal)) return false
    }
    glob.steps = 0
    const isMatch = glob.matches(bytesOf(channel), patternStepsMax)
    this.steps += glob.steps
    return glob.steps > patternStepsMax ? undefined : isMatch
  }

  /** Returns the slots (interest.ts) of the channels that can match, narrowed to those that the grants cover. */
  slotsWithin(grants: Grants): number[] {
    const { prefix } = this.#glob
    if (grants.some((grant) => grant.isPrefix && covers(grant, prefix))) return [interestSlotOf('pattern', prefix)]
    const narrower = grants.filter(({ name }) => name.startsWith(prefix))
    return narrower.map(({ name, isPrefix }) => interestSlotOf(isPrefix ? 'pattern' : 'channel', name))
  }
}

/** Returns the bytes of a channel, which stay valid until the call for another one. */
function bytesOf(channel: string): Uint8Array {
  if (channel === lastChannel) return lastBytes
  lastChannel = channel
  lastBytes = channelBytes.subarray(0, channel.length)
  for (let at = 0; at < channel.length; at++) lastBytes[at] = channel.charCodeAt(at)
  return lastBytes
}

function globOf(pattern: string): Glob {
  const parsing = Glob.parse(
    Uint8Array.from(pattern, (sign) => sign.charCodeAt(0)),
    channelBytesMax,
  )
  for (;;) {
    const { done, value } = parsing.next()
    if (done) return value
  }
}
