import { content } from '../../content.js'

export const getStaticPaths = () => ({ paths: ['/post/opening', '/post/draft'], fallback: 'blocking' })

export async function getStaticProps({ params: { name } }) {
  const text = await content(name)
  if (name === 'draft' && ['a', 'withdrawn'].includes(text)) return { notFound: true }
  return { props: { text }, revalidate: name === 'ticker' ? 1 : false }
}

export default function Post({ text }) {
  return <p>{text}</p>
}
