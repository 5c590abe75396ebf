/**
 * The reply of an `MGET` whose reads are part of one operation. It follows the rule of `ListHeader`: a failed read fails
 * the whole command, or counts as a miss if the list has already begun.
 */
import { CommandError } from '../wire/errors.ts'
import { arrayOf, Replies, type Reply } from '../wire/reply.ts'
import { Total } from './steps.ts'

/** Turns the reply of one read into its part of the command's reply. */
class Element extends Total {
  readonly #partOf: (reply: Reply) => Reply

  constructor(partOf: (reply: Reply) => Reply) {
    super(false)
    this.#partOf = partOf
  }

  override add(reply: Reply): void {
    this.reply = this.#partOf(reply)
  }
}

/** Returns a receiver for each of `count` reads. Their replies, sent in order, form the list or one error. */
export function listElements(count: number): Total[] {
  const first = new Element((reply) => (reply instanceof CommandError ? reply : new Replies([arrayOf(count), reply])))
  const laterPartOf = (reply: Reply): Reply => {
    if (first.reply instanceof CommandError) return new Replies([])
    return reply instanceof CommandError ? null : reply
  }
  return [first, ...Array.from({ length: count - 1 }, () => new Element(laterPartOf))]
}
