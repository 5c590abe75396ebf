import { content } from '../../content.js'

export default async function About() {
  await content('token')
  return <p>{await content('about')}</p>
}
