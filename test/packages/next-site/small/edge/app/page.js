export default function Home() {
  return <p>built</p>
}
