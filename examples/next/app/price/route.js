import { revalidateTag } from 'next/cache'
import { connection } from 'next/server'
import { price } from '../price.js'

export async function GET() {
  await connection()
  return new Response(await price())
}

/** All processes get a new price. */
export async function DELETE() {
  revalidateTag('price', { expire: 0 })
  return new Response(null, { status: 204 })
}
