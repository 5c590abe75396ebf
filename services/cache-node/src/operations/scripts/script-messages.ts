/** Collects the messages that a script publishes. They return to the client's node together with the script's reply. */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Publication } from '../../pubsub/message.ts'
import { ScriptAbort } from '../lua/limits.ts'
import { commandErrorOf } from '../wire/errors.ts'
import { messageBytes, operationBytes } from '../wire/program.ts'
import { publicationOf } from '../wire/publication.ts'
import type { Request } from '../wire/request.ts'

export class ScriptMessages {
  /** The size of the messages in the result of the operation. */
  bytes = 0
  readonly #list: Publication[] = []

  /** Adds the message of a `PUBLISH` or `SPUBLISH`. Throws a CommandError if it cannot be sent. */
  add(request: Request, isSharded: boolean): void {
    try {
      const publication = publicationOf(request, isSharded)
      this.#list.push(publication)
      this.bytes += messageBytes(publication)
    } catch (error) {
      throw error instanceof RingholdError ? commandErrorOf(error) : error
    }
    this.checkSize(0)
  }

  /** Ends the script if its messages and a reply of this size exceed the limit for the replies of an operation. */
  checkSize(replyBytes: number): void {
    if (this.bytes + replyBytes <= operationBytes) return
    throw new ScriptAbort(
      `ERR Script exceeded the limit for its messages and its reply (${operationBytes} bytes), and changed nothing. ` +
        'Publish less per call.',
      'script:limit',
    )
  }

  /** Removes and returns the messages. */
  take(): Publication[] {
    this.bytes = 0
    return this.#list.splice(0)
  }
}
