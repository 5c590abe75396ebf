#!/usr/bin/env node
/**
 * `npm run bench -- ring` measures the time to build a ring and to look up a key's coordinator. It reports the fastest
 * of many runs, because other activity on the machine can only slow a run down.
 */
import { Ring } from '@ringhold/sdk/ring'

const keys = Array.from({ length: 4096 }, (_, index) => `session:${String(index * 7919).padStart(12, '0')}`)

const rows = [5, 20, 100, 1000].map((size) => {
  const members = Array.from({ length: size }, (_, index) => ({ name: `node-${index + 1}` }))
  const runs = size === 1000 ? 5 : 30
  const buildMs = fastest(runs, () => new Ring({ members, seed: 1 }))
  const ring = new Ring({ members, seed: 1 })
  const lookUpMs = fastest(300, () => lookUp(ring))
  return {
    members: size,
    'build ms': Number(buildMs.toFixed(2)),
    'owner ns': Number(((lookUpMs * 1e6) / keys.length).toFixed(1)),
    'table KiB': ring.table.byteLength / 1024,
  }
})

console.log(`Node ${process.version}; keys of ${keys[0].length} bytes; two owners per token`)
console.table(rows)

/** Looks up the coordinator of every key. Summing the name lengths stops V8 from optimizing the lookups away. */
function lookUp(ring) {
  let sum = 0
  for (const key of keys) sum += ring.coordinator(ring.token(key)).length
  return sum
}

function fastest(runs, task) {
  let best = Number.POSITIVE_INFINITY
  for (let run = 0; run < runs; run++) {
    const startedAt = performance.now()
    task()
    best = Math.min(best, performance.now() - startedAt)
  }
  return best
}
