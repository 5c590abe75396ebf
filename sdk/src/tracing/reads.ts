/** Counts the hits and misses of the application's reads, and adds them to their traces. */

import type { Command } from '../protocol/index.ts'
import type { ResultDecoder } from '../result-decoder.ts'
import { type ReadOutcome, traceRead } from './channels.ts'

export class Reads {
  hits = 0
  misses = 0

  note(command: object, outcome: ReadOutcome): void {
    if (outcome === 'miss') this.misses++
    else this.hits++
    traceRead(command, outcome)
  }

  /** Counts the keys of a loading call. Its reads do not count, because it can read a key repeatedly. */
  noteLoading(hits: number, misses: number): void {
    this.hits += hits
    this.misses += misses
  }

  /** Counts a hit that has no command. The near cache has traced it. */
  noteNearHit(): void {
    this.hits++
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

function hitUnlessUndefined(result: unknown): ReadOutcome {
  return result === undefined ? 'miss' : 'hit'
}
