import { cacheLife, cacheTag } from 'next/cache'

/** Simulates an expensive computation. */
export async function price() {
  'use cache'
  cacheLife('hours')
  cacheTag('price')
  return crypto.randomUUID()
}
