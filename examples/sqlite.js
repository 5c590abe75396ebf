/**
 * Caches a database query with `getOrSet`. Concurrent misses share one query, and deleting the key forces a reload.
 * Requires node:sqlite.
 */
import { DatabaseSync } from 'node:sqlite'
import { Ringhold } from '@ringhold/sdk'

const client = await Ringhold.connect({ nodes: process.env.NODES ?? 'http://127.0.0.1:7001' })
await client.delete('product:1')

const database = new DatabaseSync(':memory:')
database.exec("CREATE TABLE products (id INTEGER PRIMARY KEY, name TEXT); INSERT INTO products VALUES (1, 'Lamp')")
const select = database.prepare('SELECT name FROM products WHERE id = ?')
let queries = 0

function productOf(id) {
  const load = () => {
    queries++
    // node:sqlite returns objects without a prototype, which serialize to JSON normally.
    return select.get(id)
  }
  return client.getOrSet(`product:${id}`, load, { ttlMs: 60_000, staleIfErrorMs: 3_600_000 })
}

const products = await Promise.all([productOf(1), productOf(1), productOf(1)])
console.log(products[2].name, queries) // → Lamp 1

database.exec("UPDATE products SET name = 'Desk lamp' WHERE id = 1")
await client.delete('product:1')
console.log((await productOf(1)).name, queries) // → Desk lamp 2

await client.close()
