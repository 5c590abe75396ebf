import { connection } from 'next/server'
import { Suspense } from 'react'
import { computed } from '../../data.js'

async function Count() {
  await connection()
  return <p>{await computed('stock')}</p>
}

export default function Stock() {
  return (
    <Suspense>
      <Count />
    </Suspense>
  )
}
