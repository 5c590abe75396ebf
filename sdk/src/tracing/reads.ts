/** Counts the hits and misses of the application's reads, and adds them to their traces. */
import type { ResultDecoder } from '../call/result-decoder.ts'
import type { Command } from '../protocol/index.ts'
import { bytesDecoder, presenceDecoder, type ValueDecoders } from '../results.ts'
import { type ReadOutcome, traceRead } from './channels.ts'

export class Reads {
  hits = 0
  misses = 0

  note(command: object, outcome: ReadOutcome): void {
    if (outcome === 'miss') this.misses++
    else this.hits++
    traceRead(command, outcome)
  }

  /** Wraps a decoder so that it notes each result. By default, every result but undefined is a hit. */
  counting<C extends Command, R>(
    { read, whenUnreachable }: ResultDecoder<C, R>,
    outcomeOf: (result: R) => ReadOutcome = hitUnlessUndefined,
  ): ResultDecoder<C, R> {
    return {
      read: (outcome, command) => {
        const result = read(outcome, command)
        this.note(command, outcomeOf(result))
        return result
      },
      whenUnreachable,
    }
  }
}

export type CountingDecoders = ReturnType<typeof countingDecoders>

/** Returns the decoders of a cache's reading methods. The SDK's own reads, as for a lock, are not counted. */
export function countingDecoders(reads: Reads, { value, entry, lookup, changedValue }: ValueDecoders) {
  return {
    value: reads.counting(value),
    entry: reads.counting(entry),
    changedValue: reads.counting(changedValue),
    bytes: reads.counting(bytesDecoder),
    lookup: reads.counting(lookup, ({ found }) => (found ? 'hit' : 'miss')),
    presence: reads.counting(presenceDecoder, (isPresent) => (isPresent ? 'hit' : 'miss')),
  }
}

function hitUnlessUndefined(result: unknown): ReadOutcome {
  return result === undefined ? 'miss' : 'hit'
}
