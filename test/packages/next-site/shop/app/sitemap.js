import { computed } from '../data.js'

export default async function sitemap() {
  await computed('settings')
  return [{ url: await computed('posts') }]
}
