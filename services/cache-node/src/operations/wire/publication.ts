/** The messages that Redis clients and their scripts publish. */
import { checkPublication, type Publication } from '../../pubsub/message.ts'
import { latin1Of, type Request } from './request.ts'

/** Returns the message of a `PUBLISH` or `SPUBLISH`. Throws if its channel or its payload is too large. */
export function publicationOf(request: Request, isSharded: boolean): Publication {
  const publication = redisPublication(latin1Of(request.borrow(1)), latin1Of(request.borrow(2)), isSharded)
  checkPublication(publication)
  return publication
}

export function redisPublication(channel: string, payload: string, isSharded: boolean): Publication {
  return { channel, payload, contentType: '', isSharded, publisher: 0, term: 0 }
}
