import { computed } from '../../data.js'

export async function GET() {
  await computed('settings')
  return new Response(`<p>${await computed('posts')}</p>`)
}
