/** Counts the hits and misses of the application's reads, and adds them to their traces. */

import type { Command } from '../protocol/index.ts'
import type { ResultDecoder } from '../result-decoder.ts'
import { type ReadOutcome, traceRead } from './channels.ts'

interface Counting<R> {
  readonly outcomeOf?: (result: R) => ReadOutcome
  readonly isValidated?: boolean
}

export class Reads {
  hits = 0
  misses = 0

  /** Counts keys apart from their reads, because a load can read a key repeatedly, and a schema can reject a hit. */
  add(hits: number, misses: number): void {
    this.hits += hits
    this.misses += misses
  }

  /** Counts a hit that has no command. The near cache has traced it. */
  noteNearHit(): void {
    this.hits++
  }

  /**
   * Wraps a decoder so that it notes each result. By default, every result but undefined is a hit. With `isValidated`,
   * a hit is only traced, and the validator counts it.
   */
  counting<C extends Command, R>(
    { read, whenUnreachable }: ResultDecoder<C, R>,
    { outcomeOf = hitUnlessUndefined, isValidated = false }: Counting<R> = {},
  ): ResultDecoder<C, R> {
    return {
      read: (outcome, command) => {
        const result = read(outcome, command)
        const found = outcomeOf(result)
        if (found === 'miss') this.misses++
        else if (!isValidated) this.hits++
        traceRead(command, found)
        return result
      },
      whenUnreachable,
    }
  }
}

function hitUnlessUndefined(result: unknown): ReadOutcome {
  return result === undefined ? 'miss' : 'hit'
}
