/** The options that the stores for rate limiters share. */
import type { Cache } from '../cache-type.ts'
import { aCache, aString, checkedOptions, checkValue, sameAdvice } from './option-checks.ts'

export const defaultPrefix = 'rate-limit:'

const advice = {
  ...sameAdvice(['keyPrefix', 'nameSpace'], 'use `prefix`'),
  ...sameAdvice(
    ['sendCommand', 'sendCommandCluster', 'redis', 'client'],
    'remove it, because the first argument is the connection',
  ),
  ...sameAdvice(['limit', 'max', 'windowMs', 'timeWindow', 'ttl'], 'pass it to the rate limiter instead of its store'),
  failOpen: 'pass it to `client.cache(name, options)`',
}

/** Validates the arguments of the function `subject`, and returns its option `prefix` if that is set. */
export function givenPrefixOf(
  subject: string,
  cache: Cache,
  options: { prefix?: string | undefined },
): string | undefined {
  checkValue(cache, aCache, subject)
  return checkedOptions(options, { subject, rules: { prefix: aString }, advice }).prefix
}
