// Gives every stored session its tags, so that `invalidateTag` also ends the sessions that were imported. `tagsOf` is
// the function that `sessionStore` gets as its option `tags`. It can run beside the application, because it replaces
// only the version that it has read, and so undoes no save and no logout.
import type { Cache } from '@ringhold/sdk'

export async function tagSessions<Session>(sessions: Cache, tagsOf: (session: Session) => readonly string[]) {
  async function tag(id: string): Promise<void> {
    const entry = await sessions.getEntry<Session>(id)
    if (entry === undefined) return
    const { value, version, ttlMs } = entry
    const { stored } = await sessions.set(id, value, { ifVersion: version, ttlMs, tags: tagsOf(value) })
    if (!stored) await tag(id)
  }
  for await (const id of sessions.keys()) await tag(id)
}
