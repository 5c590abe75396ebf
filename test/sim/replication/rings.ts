/**
 * A cache of rings shared by all simulated nodes and clients. Sharing is safe because the same input always produces
 * the same ring.
 */
import { Ring, type RingInput } from '@ringhold/sdk/ring'

const ringsMax = 2_000
const rings = new Map<string, Ring>()

export function ringOf(input: RingInput): Ring {
  const members = input.members.map(({ name, weight = 1, zone = '' }) => `${name}*${weight}@${zone}`)
  const basis = `${input.copies} ${input.seed} ${members.join(' ')}`
  let ring = rings.get(basis)
  if (ring === undefined) {
    if (rings.size === ringsMax) rings.clear()
    ring = new Ring(input)
    rings.set(basis, ring)
  }
  return ring
}
