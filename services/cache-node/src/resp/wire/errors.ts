/** The errors that end a connection. */
import { CommandError } from '../../operations/wire/errors.ts'

/** Thrown for input after which the connection cannot continue. The client gets the message, and is disconnected. */
export class ProtocolError extends CommandError {
  constructor(detail: string, refusal?: string) {
    super(`ERR Protocol error: ${detail}`, refusal)
  }
}

/** Thrown for input that is part of an HTTP request, which a web page could have sent. */
export class HttpRequestError extends Error {}
