/** Checks the ring's golden vectors inside k6, whose JavaScript engine must compute the same results as V8. */
import { check } from 'k6'
import { hash32, Ring, type RingInput } from '../sdk/src/ring/index.ts'

interface Golden {
  readonly keys: readonly string[]
  readonly rings: readonly (RingInput & {
    readonly title: string
    readonly checksum: string
    readonly vectors: readonly (readonly [hash: number, token: number, owners: readonly string[]])[]
  })[]
}

const golden = JSON.parse(open('../sdk/golden/ring-vectors.json')) as Golden

/** Checks each golden ring's checksum, and the hash, token and owners of every key in it. */
export function checkGolden(): void {
  for (const { title, checksum, vectors, ...input } of golden.rings) {
    const ring = new Ring(input)
    check(ring, {
      [`golden ring, ${title}: checksum`]: () => ring.checksum === checksum,
      [`golden ring, ${title}: hash, token and owners of each key`]: () =>
        golden.keys.length === vectors.length &&
        golden.keys.every((key, at) => {
          const computed = [hash32(key, input.seed), ring.token(key), ring.owners(ring.token(key))]
          return JSON.stringify(computed) === JSON.stringify(vectors[at])
        }),
    })
  }
}
