/** Changes a user's sessions through Better Auth and the manual's storage, and prints which of them are valid. */
import { Ringhold } from '@ringhold/sdk'
import { betterAuth } from 'better-auth'
import { memoryAdapter } from 'better-auth/adapters/memory'

globalThis.client = await Ringhold.connect({ nodes: process.env.NODES, timeoutMs: 30_000 })
const { secondaryStorage } = await import('./auth-storage.js')
const cache = client.cache('auth')

/** Runs once before the next delete. */
let beforeDelete
async function remove(key) {
  const pending = beforeDelete
  beforeDelete = undefined
  await pending?.()
  await secondaryStorage.delete(key)
}
const { internalAdapter: auth } = await betterAuth({
  baseURL: 'http://localhost:3000',
  secret: 'a secret that is long enough for this test: 4f7Qz9',
  database: memoryAdapter({ user: [], account: [] }),
  secondaryStorage: { ...secondaryStorage, delete: remove },
  logger: { disabled: true },
}).$context

const { id } = await auth.createUser({ name: 'Ada', email: 'ada@example.com' })
const listKey = `active-sessions-${id}`
const logIn = async () => (await auth.createSession(id)).token
const isValid = async (token) => (await auth.findSession(token)) !== null
const areValid = (tokens) => Promise.all(tokens.map(isValid))
const results = {}

const tokens = await Promise.all([1, 2, 3, 4].map(logIn))
results.concurrentLogins = await areValid(tokens)

const others = (await auth.listSessions(id)).filter(({ token }) => token !== tokens[0])
await Promise.all(others.map(({ token }) => auth.deleteSession(token)))
results.afterRevokingOthers = { valid: await areValid(tokens), listed: JSON.parse(await cache.get(listKey)).length }

await cache.delete(listKey)
results.afterLosingTheList = await isValid(tokens[0])
const laptop = await logIn()
results.afterAnotherLogin = await areValid([tokens[0], laptop])

let phone
beforeDelete = async () => (phone = await logIn())
await auth.deleteSession(laptop)
results.loginDuringLogout = await areValid([laptop, phone])

await auth.deleteUserSessions(id)
results.afterRevokingAll = await isValid(phone)

const [now, dayMs] = [Date.now(), 86_400_000]
const itemOf = (token, days) => ({ token, expiresAt: now + days * dayMs })
await cache.set(listKey, JSON.stringify([itemOf('expired', -1), itemOf('long', 2)]))
await secondaryStorage.set(listKey, JSON.stringify([itemOf('long', 1)]), 86_400)
const { value, ttlMs } = await cache.getEntry(listKey)
const items = JSON.parse(value).map(({ token, expiresAt }) => [token, (expiresAt - now) / dayMs])
results.merged = { items, outlastsIt: ttlMs > 2 * dayMs }

console.log(JSON.stringify(results))
await client.close()
