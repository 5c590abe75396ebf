import { cookies } from 'next/headers'
import { Suspense } from 'react'
import { computed } from '../../data.js'

/** The build reads the prices, and only then learns that the page depends on the request. */
async function List() {
  const prices = await computed('prices')
  await cookies()
  return <p>{prices}</p>
}

export default function Prices() {
  return (
    <Suspense>
      <List />
    </Suspense>
  )
}
