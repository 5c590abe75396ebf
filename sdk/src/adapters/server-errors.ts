/**
 * Fastify and Express answer a request with the `status` of its error. That of a `RingholdError` describes the
 * application's request to the cache, so a visitor would get 401 for the application's wrong access token.
 */
import { RingholdError } from '../protocol/index.ts'

/** Throws the error, or a copy with the same code and a 5xx status if it has a lower one. */
export function throwAsServerError(error: unknown): never {
  if (!(error instanceof RingholdError) || error.status >= 500) throw error
  const copy = new RingholdError(error.code, { ...error.facts, cause: error })
  throw Object.defineProperty(copy, 'status', { value: error.retryable ? 503 : 500, writable: true })
}
