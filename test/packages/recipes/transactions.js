/** Runs the recipe for transactions against PostgreSQL, and prints the prices that its readers get as JSON. */
import { Ringhold } from '@ringhold/sdk'
import pg from 'pg'

const cache = await Ringhold.connect({ nodes: process.env.NODES, timeoutMs: 60_000 })
const database = new pg.Pool({ max: 2 })
await database.query(`
  CREATE TABLE products (id text PRIMARY KEY, price integer CHECK (price > 0));
  CREATE TABLE price_changes (product_id text, price integer);
  INSERT INTO products VALUES ('lamp', 10)`)

/** Each hook runs once: before a transaction's COMMIT, and between a loader's query and its result. */
const hooks = {}
function runHook(name) {
  const hook = hooks[name]
  hooks[name] = undefined
  return hook?.()
}
globalThis.client = cache
globalThis.pool = {
  async query(...args) {
    const result = await database.query(...args)
    await runHook('afterRead')
    return result
  },
  async connect() {
    const connection = await database.connect()
    const query = async (text, values) => {
      if (text === 'COMMIT') await runHook('beforeCommit')
      return connection.query(text, values)
    }
    return { query, release: () => connection.release() }
  },
}
const { priceOf, changePrice } = await import('./transaction-recipe.js')
const seen = {}

seen.afterCommit = [await priceOf('lamp')]
await changePrice('lamp', 20)
seen.afterCommit.push(await priceOf('lamp'))

seen.afterRollback = [await changePrice('lamp', -1).catch(({ code }) => code), await priceOf('lamp')]

await cache.clear()
hooks.beforeCommit = async () => {
  seen.readBeforeCommit = [await priceOf('lamp')]
}
await changePrice('lamp', 30)
seen.readBeforeCommit.push(await priceOf('lamp'))

await cache.clear()
hooks.afterRead = () => changePrice('lamp', 40)
seen.slowLoader = [await priceOf('lamp'), await priceOf('lamp')]

const request = () => changePrice('lamp', 50).then(() => priceOf('lamp'))
const prices = await Promise.all(Array.from({ length: 20 }, request))
seen.fullPool = [Math.min(...prices), Math.max(...prices)]

console.log(JSON.stringify(seen))
await Promise.all([database.end(), cache.close()])
