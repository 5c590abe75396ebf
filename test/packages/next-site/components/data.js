import { cacheTag } from 'next/cache'
import { content } from './content.js'

export async function computed(name) {
  'use cache'
  cacheTag(name)
  await content('token')
  return content(name)
}
