import { revalidateTag } from 'next/cache'
import { connection } from 'next/server'
import { price } from '../price.js'

export async function GET() {
  await connection()
  return new Response(await price())
}

/** Invalidates the cached price in all processes. */
export async function DELETE() {
  revalidateTag('price', { expire: 0 })
  return new Response(null, { status: 204 })
}
