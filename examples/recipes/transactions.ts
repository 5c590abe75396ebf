// Caches a row that transactions change. docs/loading.md#database-transactions explains the order of the steps.
import type { Ringhold } from '@ringhold/sdk'

type Query = (text: string, values?: unknown[]) => Promise<{ rows: { price: number }[] }>
declare const client: Ringhold
declare const pool: { query: Query; connect(): Promise<{ query: Query; release(): void }> } // a Pool of node-postgres

export function priceOf(id: string) {
  return client.getOrSet(
    `price:${id}`,
    async () => {
      const { rows } = await pool.query('SELECT price FROM products WHERE id = $1', [id])
      return rows[0]?.price
    },
    { ttlMs: 60_000 },
  )
}

export async function changePrice(id: string, price: number) {
  const connection = await pool.connect()
  try {
    await connection.query('BEGIN')
    await connection.query('INSERT INTO price_changes VALUES ($1, $2)', [id, price])
    await connection.query('UPDATE products SET price = $2 WHERE id = $1', [id, price])
    await connection.query('COMMIT')
  } catch (error) {
    await connection.query('ROLLBACK')
    throw error
  } finally {
    connection.release()
  }
  await client.delete(`price:${id}`, { failOpen: true })
}
