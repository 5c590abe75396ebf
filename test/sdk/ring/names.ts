import { Ring } from '#sdk/ring/index.js'
import { sampledCases } from '../../sample.ts'

/** Common naming schemes for nodes. A constant in the ring's scores.ts was tuned with schemes like these. */
export const commonSchemes = sampledCases<(index: number) => string>([
  (index) => `node-${index}`,
  (index) => `node-${index - 1}`,
  (index) => `node${index}`,
  (index) => `node-${String(index).padStart(3, '0')}`,
  (index) => `n${index}`,
  (index) => String(index),
  (index) => `cache-${index}`,
  (index) => `ringhold-${index - 1}`,
  (index) => `ringhold-${index - 1}.ringhold.default.svc.cluster.local`,
  (index) => `10.0.0.${index}:7001`,
  (index) => `10.0.${index % 7}.${(index * 37) % 251}`,
  (index) => `127.0.0.1:${7000 + index}`,
  (index) => `http://127.0.0.1:${8080 + index}`,
  (index) => `ip-172-31-${index >> 3}-${(index * 53) % 249}`,
  (index) => `host${String(index).padStart(2, '0')}.example.com`,
  (index) => `eu-west-1${'abc'[index % 3]}-cache-${index}`,
  (index) => `${String.fromCharCode(97 + (index % 26))}${index >> 4}`,
  (index) => `Server_${index}`,
  (index) => `узел-${index}`,
  (index) => `緩存🧊${index}`,
])

/** Random names. They were not used for tuning, so they predict the results for untested names. */
export const randomSchemes = sampledCases(
  Array.from({ length: 40 }, (_, salt) => (index: number) => containerId(index * 7_919 + salt)),
)

/** All naming schemes. Balance and token movement depend only on member names, so the tests cover many schemes. */
export const nameSchemes = [...commonSchemes, ...randomSchemes]

/** Returns the first `count` names of a scheme. */
export function namesBy(scheme: (index: number) => string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => scheme(index + 1))
}

const rings = new Map<string, Ring>()

/** Returns the ring of the named members. Each is computed once, because several tests examine the same large rings. */
export function ringOf(names: readonly string[], copies = 2): Ring {
  const id = JSON.stringify([names, copies])
  if (!rings.has(id)) rings.set(id, new Ring({ members: names.map((name) => ({ name })), seed: 7, copies }))
  return rings.get(id) as Ring
}

/** Returns twelve hexadecimal digits, like a Docker container ID. */
function containerId(seed: number): string {
  const random = numbersFrom(seed)
  return Array.from({ length: 12 }, () => Math.floor(random() * 16).toString(16)).join('')
}

/** Returns a seeded generator of uniform numbers in [0, 1) (mulberry32). */
export function numbersFrom(seed: number): () => number {
  let state = seed | 0
  return () => {
    state = (state + 0x6d2b79f5) | 0
    let mixed = Math.imul(state ^ (state >>> 15), state | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}
