/** Sends the messages of an operation's scripts and `PUBLISH` commands from the client's node, after the commit. */

import { CommandError } from '../../operations/wire/errors.ts'
import type { Reply } from '../../operations/wire/reply.ts'
import type { Publication } from '../../pubsub/message.ts'
import type { Publisher } from '../access.ts'
import { Messages, type Outgoing } from './publishing.ts'
import { errorReplyOf, type Step } from './steps.ts'

/** Each message belongs to the reply that is appended to `replies` next, and can replace that reply. */
export class OperationMessages {
  readonly #step: Step
  readonly #replies: Reply[]
  readonly #list: Outgoing[] = []
  /** The messages of scripts, which have not been checked and counted against the rate limit yet. */
  readonly #unchecked = new Map<Outgoing, Publisher>()

  constructor(step: Step, replies: Reply[]) {
    this.#step = step
    this.#replies = replies
  }

  addOfTransaction(publication: Publication): void {
    const at = this.#replies.length
    const answer = (reply: Reply): void => {
      this.#replies[at] = reply
    }
    this.#list.push({ publication, isCommitted: false, answer })
  }

  addOfScript(publication: Publication, publisher: Publisher): void {
    const at = this.#replies.length
    const answer = (reply: Reply): void => {
      if (!(reply instanceof CommandError)) return
      const reason = reply.message.replace(/^\w+ | Try again later\.$/g, '')
      this.#replies[at] = new CommandError(
        `ERR the script has taken effect, but a message was not published: ${reason}`,
      )
    }
    const outgoing = { publication, isCommitted: true, answer }
    this.#list.push(outgoing)
    this.#unchecked.set(outgoing, publisher)
  }

  /** Sends the permitted messages, and calls `done` when the replies are final. See `Messages` for `isLast`. */
  send(isLast: boolean, done: () => void): void {
    const step = this.#step
    const counts = new Map<Publisher, number>()
    const permitted = this.#list.filter((outgoing) => {
      const publisher = this.#unchecked.get(outgoing)
      try {
        publisher?.check(outgoing.publication.channel)
      } catch (error) {
        outgoing.answer(errorReplyOf(error, step.host.backend))
        return false
      }
      if (publisher !== undefined) counts.set(publisher, (counts.get(publisher) ?? 0) + 1)
      return true
    })
    const unpaced = [...counts]
    const proceed = (isAdmitted = true): void => {
      const [publisher, count = 0] = unpaced.pop() ?? []
      // Messages that still wait for the rate limit are dropped when the node gives up on the connection.
      if (!isAdmitted) done()
      else if (publisher !== undefined) publisher.pace(count, proceed)
      else if (permitted.length > 0) step.host.publish(step, new Messages(step, permitted, isLast, done))
      else done()
    }
    proceed()
  }
}
