/**
 * Access control for the console. The console listens only on this machine, but any website that is open in the user's
 * browser can still send requests to it. The guard therefore checks the `Host` header against DNS rebinding, and the
 * `Origin` header against cross-site requests. Changes also require a random key, which appears only in the URL printed
 * at startup.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { RingholdError } from '@ringhold/sdk/internal/protocol'

/** The request header in which the page sends the console key, the secret that authorizes changes. */
export const keyHeader = 'ringhold-console-key'

const ownHosts = new Set(['127.0.0.1', 'localhost', '[::1]'])
const keyBytes = 18

export class RequestGuard {
  readonly key = randomBytes(keyBytes).toString('base64url')

  /** Throws if a request has a foreign `Host` or `Origin` header. */
  checkOrigin({ headers }: IncomingMessage): void {
    const { host = '', origin } = headers
    if (!ownHosts.has(host.replace(/:\d+$/, ''))) {
      throw new RingholdError('RINGHOLD_WRONG_HOST', {
        detail: 'the console accepts only 127.0.0.1, localhost or [::1] in the Host header',
      })
    }
    if (origin !== undefined && origin !== `http://${host}`)
      throw refused('the console does not accept cross-origin requests')
  }

  /** Returns whether a request has the console key. */
  hasKey({ headers }: IncomingMessage): boolean {
    const given = Buffer.from(String(headers[keyHeader]))
    const key = Buffer.from(this.key)
    return given.length === key.length && timingSafeEqual(given, key)
  }
}

export function keyRequired(): RingholdError {
  return refused('this action requires the console key; open the full URL that was printed when the console started')
}

function refused(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_FORBIDDEN', { detail })
}
