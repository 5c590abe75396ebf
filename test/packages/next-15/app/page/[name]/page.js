import { readFile } from 'node:fs/promises'
import { unstable_cache } from 'next/cache'

const text = unstable_cache(() => readFile(process.env.SOURCE, 'utf8'), ['text'], { tags: ['text'] })

export const generateStaticParams = () => [{ name: 'built' }]

export default async function Page() {
  return <p>{await text()}</p>
}
