// A secondary storage for Better Auth. docs/adapters.md#better-auth explains what it guarantees.
import type { Ringhold } from '@ringhold/sdk'
import type { SecondaryStorage } from 'better-auth'

declare const client: Ringhold

const entries = client.cache<string>('auth', { failOpen: false })
const listPrefix = 'active-sessions-'
const monthMs = 30 * 86_400_000
const itemsOf = (list = '[]'): { token: string; expiresAt: number; ended?: boolean }[] => JSON.parse(list)

/** Returns the key of the user's list of sessions if the value is a session. */
function listKeyOf(value: unknown) {
  const userId = String(value).startsWith('{') ? JSON.parse(String(value)).session?.userId : undefined
  return userId === undefined ? undefined : listPrefix + userId
}

/** Joins two lists without their expired items. Of two items for one session, an ended or else the later one wins. */
function merge(stored: string | undefined, given: string) {
  const items = [...itemsOf(stored), ...itemsOf(given)].filter(({ expiresAt }) => expiresAt > Date.now())
  const rankOf = ({ ended, expiresAt }: (typeof items)[0]) => (ended ? Number.MAX_SAFE_INTEGER : expiresAt)
  items.sort((a, b) => a.token.localeCompare(b.token) || rankOf(a) - rankOf(b))
  const winners = items.filter(({ token }, at) => token !== items[at + 1]?.token)
  return JSON.stringify(winners.sort((a, b) => a.expiresAt - b.expiresAt))
}

/** Merges, because Better Auth rewrites a list without atomicity. */
async function addToList(key: string, given: string) {
  const current = await entries.get(key)
  const merged = merge(current, given)
  // Better Auth writes the list before it deletes a session, so that write must not wait for others.
  if (merged === merge(current, '[]')) return
  // The list outlasts its last session, and one that a concurrent login may have added.
  const ttlMs = Math.max(monthMs, ...itemsOf(merged).map(({ expiresAt }) => expiresAt - Date.now()))
  await entries.update(key, (stored) => merge(stored, given), { ttlMs })
}

export const secondaryStorage: SecondaryStorage = {
  async get(key) {
    const value = (await entries.get(key)) ?? null
    const listKey = listKeyOf(value)
    if (!listKey) return value
    return itemsOf(await entries.get(listKey)).some(({ token, ended }) => token === key && !ended) ? value : null
  },
  async set(key, value, ttl) {
    const ttlMs = ttl && Math.ceil(ttl * 1000)
    // The SDK rejects a TTL of 0, which here means that the value has expired.
    if (ttlMs !== undefined && ttlMs <= 0) await entries.delete(key)
    else if (!key.startsWith(listPrefix)) await entries.set(key, value, { ttlMs })
    else await addToList(key, value)
  },
  async delete(key) {
    // A list only expires, because a concurrent login may have added a session to it.
    const listKey = key.startsWith(listPrefix) ? undefined : listKeyOf(await entries.take(key))
    // The mark keeps a running request from bringing the session back when it refreshes it.
    if (listKey)
      await addToList(listKey, JSON.stringify([{ token: key, expiresAt: Date.now() + 600_000, ended: true }]))
  },
  getAndDelete: async (key) => (await entries.take(key)) ?? null,
  increment: async (key, ttl) => Number((await entries.increment(key, 1, { ttlMs: Math.ceil(ttl * 1000) })).value),
}
