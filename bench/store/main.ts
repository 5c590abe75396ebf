/**
 * Benchmarks the store and compares each result with its target.
 *
 *       npm run bench -- store                 everything: several minutes and 2 GiB of memory
 *       npm run bench -- store --quick         one million entries and short runs
 *       npm run bench -- store --only=memory,flood,pauses,roles     selected parts
 */
import { giveUp, optionsOf } from '#chaos/options.ts'
import { runIsolated } from './alone.ts'
import { flood } from './flood.ts'

const usage = 'npm run bench -- store [--quick] [--only=memory,flood,pauses,roles]'
const options = optionsOf(usage, {
  quick: { type: 'boolean', default: false },
  only: { type: 'string', default: 'memory,flood,pauses,roles' },
})
const isQuick = options.quick
const parts: Record<string, () => void | Promise<void>> = { memory, flood: floods, pauses: delays, roles }
for (const name of options.only.split(',')) {
  const part = parts[name]
  await (part ?? giveUp(usage, `Unknown part ${name} in --only.`))()
}

async function memory(): Promise<void> {
  for (const entries of isQuick ? [1e6] : [1e6, 1e7]) {
    heading(`${entries / 1e6} M entries, 19-byte keys, 100-byte values`)
    const { bytesPerEntry, collectionMs } = await runIsolated('memory', { entries })
    checkTarget('bytes per entry', bytesPerEntry, 165)
    checkTarget('full GC, ms', collectionMs, 20)
  }
}

function floods(): void {
  heading('100,000 keys that collide under the ring hash')
  const { randomProbes, floodProbes, randomNs, floodNs } = flood(100_000)
  console.log(`longest probe sequence: ${floodProbes} slots, random keys ${randomProbes}`)
  console.log(`read: ${Math.round(floodNs)} ns, random keys ${Math.round(randomNs)} ns`)
  checkTarget('longest chain ÷ random', floodProbes / randomProbes, 1.25)
}

async function delays(): Promise<void> {
  const entries = isQuick ? 1e6 : 1e7
  heading(`event loop with ${entries / 1e6} M entries, 80% reads, continuous eviction`)
  const result = await runIsolated('pauses', { entries, forMs: isQuick ? 10_000 : 60_000 })
  console.log(result)
  checkTarget('event-loop delay p99.9, ms', result.p999Ms, 10)
  checkTarget('event-loop delay max, ms', result.maxMs, 30)
  checkTarget('longest store work per event-loop iteration, CPU ms', result.longestCpuMs, 30)
  checkTarget('full GC, ms', result.collectionMs, 20)
}

async function roles(): Promise<void> {
  const bytesMax = (isQuick ? 64 : 256) * 1_048_576
  heading(`a fifth of the tokens in a full ${bytesMax / 1_048_576} MiB store change their coordinator`)
  const result = await runIsolated('roleChange', { bytesMax })
  console.log(result)
  checkTarget('time slice p99, CPU ms', result.p99CpuMs, 5)
  checkTarget('longest time slice, CPU ms', result.longestCpuMs, 30)
}

function heading(text: string): void {
  console.log(`\n${text}`)
}

function checkTarget(what: string, figure: number, wanted: number): void {
  console.log(`${figure <= wanted ? 'ok    ' : 'MISSED'} ${what}: ${round(figure)} (target: at most ${round(wanted)})`)
}

function round(figure: number): number {
  return Math.round(figure * 1_000) / 1_000
}
