/** Lets a command with very many arguments yield to the event loop, so that it does not block other clients. */

import { noReply } from '../../operations/wire/reply.ts'
import { errorReplyOf, type Part, Sequence, type Work } from '../execution/steps.ts'
import type { Call } from './command.ts'

/** A computation that yields wherever it may be interrupted. */
export type Sliced<Result> = Generator<undefined, Result>

/** A loop over cheap arguments yields after this many of them. */
export const argumentsPerYield = 256

/** Wraps a generator as a command's `run` function, so that the connection can pause the command at each `yield`. */
export function sliced(compute: (call: Call) => Sliced<Work>): (call: Call) => Work {
  return (call) => {
    const computation = compute(call)
    const { done, value } = computation.next()
    return done ? value : new Sequence(partsOf(call, computation))
  }
}

function* partsOf({ client }: Call, computation: Sliced<Work>): Generator<Part> {
  let work: Work | undefined
  while (work === undefined) {
    yield noReply
    try {
      work = computation.next().value
    } catch (error) {
      work = errorReplyOf(error, client.backend)
    }
  }
  if (work instanceof Sequence) yield* work.parts
  else yield work
}
