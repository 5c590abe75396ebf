/** Changes a user's sessions through Better Auth and the manual's storage, and prints which of them are valid. */
import { mock } from 'node:test'
import { Ringhold } from '@ringhold/sdk'
import { betterAuth } from 'better-auth'
import { memoryAdapter } from 'better-auth/adapters/memory'

globalThis.client = await Ringhold.connect({ nodes: process.env.NODES, timeoutMs: 30_000 })
const { secondaryStorage } = await import('./auth-storage.js')
const cache = client.cache('auth')

/** For each method of the storage, a function that runs once before its next call. */
const before = {}
const pausing =
  (method) =>
  async (...args) => {
    const pending = before[method]
    before[method] = undefined
    await pending?.()
    await secondaryStorage[method](...args)
  }
const { internalAdapter: auth } = await betterAuth({
  baseURL: 'http://localhost:3000',
  secret: 'a secret that is long enough for this test: 4f7Qz9',
  database: memoryAdapter({ user: [], account: [] }),
  secondaryStorage: { ...secondaryStorage, set: pausing('set'), delete: pausing('delete') },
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
results.afterRevokingOthers = await areValid(tokens)

const [refreshed, blocked] = [await logIn(), await logIn()]
before.set = () => auth.deleteSession(refreshed)
await auth.updateSession(refreshed, { expiresAt: new Date(Date.now() + 86_400_000) })
results.afterLogoutDuringRefresh = await isValid(refreshed)
// Many concurrent updates of one list can time out.
const failingUpdate = mock.method(Object.getPrototypeOf(cache), 'update', () => Promise.reject(new Error('timeout')))
await auth.deleteSession(blocked).catch(() => {})
failingUpdate.mock.restore()
results.afterLogoutWithBusyList = await isValid(blocked)

await cache.delete(listKey)
results.afterLosingTheList = await isValid(tokens[0])
const laptop = await logIn()
results.afterAnotherLogin = await areValid([tokens[0], laptop])

let phone
before.delete = async () => (phone = await logIn())
await auth.deleteSession(laptop)
results.loginDuringLogout = await areValid([laptop, phone])

await auth.deleteUserSessions(id)
results.afterRevokingAll = await isValid(phone)

const [now, dayMs] = [Date.now(), 86_400_000]
const itemOf = (token, days) => ({ token, expiresAt: now + days * dayMs })
await cache.set(listKey, JSON.stringify([itemOf('expired', -1), itemOf('long', 90)]))
await secondaryStorage.set(listKey, JSON.stringify([itemOf('long', 1), itemOf('short', 1)]), 86_400)
const value = await cache.get(listKey)
await auth.deleteSession(await logIn())
const { ttlMs } = await cache.getEntry(listKey)
const items = JSON.parse(value).map(({ token, expiresAt }) => [token, (expiresAt - now) / dayMs])
results.merged = { items, outlastsIt: ttlMs > 89 * dayMs }

console.log(JSON.stringify(results))
await client.close()
