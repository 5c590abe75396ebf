/** Runs tag-sessions.ts on imported sessions, and prints what `invalidateTag` leaves of them before and after. */
import { client, redis } from './clients.mts'
import { tagSessions } from './tag-sessions.ts'

const sessions = client.cache('sessions')

async function leftAfterInvalidation(): Promise<string[]> {
  await sessions.invalidateTag('user:ada')
  return (await Array.fromAsync(sessions.keys())).sort()
}

const before = await leftAfterInvalidation()
// The client sends these calls before the recipe's write, so they come between its read and its write.
const meanwhile = new Map<string, () => Promise<unknown>>([
  ['touched', () => sessions.touch('touched', { ttlMs: 600_000 })],
  ['saved', () => sessions.set('saved', { name: 'saved', user: 'bob' }, { ttlMs: 600_000 })],
  ['ended', () => sessions.delete('ended')],
])
await tagSessions<{ name: string; user: string }>(sessions, ({ name, user }) => {
  void meanwhile.get(name)?.()
  meanwhile.delete(name)
  return [`user:${user}`]
})
const after = await leftAfterInvalidation()
console.log(JSON.stringify({ before, after, hasTtl: (await sessions.getEntry('other'))?.ttlMs !== undefined }))
await Promise.all([client.close(), redis.close()])
