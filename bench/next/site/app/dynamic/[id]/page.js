import { connection } from 'next/server'

export default async function Product({ params }) {
  await connection()
  const { id } = await params
  let rows = 0
  for (const name of ['menu', 'settings', 'footer', `product${id}`, `related${id}`]) {
    const reply = await fetch(`${process.env.CONTENT}/${name}`, { next: { revalidate: 3600, tags: [name] } })
    rows += /** @type {unknown[]} */ (await reply.json()).length
  }
  return <p>{rows}</p>
}
