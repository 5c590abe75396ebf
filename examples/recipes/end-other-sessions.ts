// Ends all sessions of a user but the current one, as after a password change. The store needs the option `tags` of
// docs/adapters.md#end-all-sessions-of-a-user.
//
// The session is regenerated first, because with @fastify/session 11.2, `regenerate` fails once the session has ended.
// The new session is empty, so copy anything else that you need, such as a cart.
import type { Ringhold } from '@ringhold/sdk'

declare const client: Ringhold
type Session = { userId?: string; regenerate(done: (error?: unknown) => void): void }

export async function endOtherSessions(request: { session: Session }, userId: string) {
  await new Promise<void>((resolve, reject) =>
    request.session.regenerate((error) => (error ? reject(error) : resolve())),
  )
  await client.cache('sessions').invalidateTag(`user:${userId}`)
  request.session.userId = userId
}
