/**
 * Benchmarks the store and compares each result with its target.
 *
 *       npm run bench -- store                 everything: several minutes and 2 GiB of memory
 *       npm run bench -- store --quick         one million entries and short runs: about two minutes
 *       npm run bench -- store --only=memory,hits,pauses,roles,fuzz,flood     selected parts
 *       npm run bench -- store --traces=<folder>     also replays traces of gzipped 32-bit big-endian object IDs
 */
import { readdirSync } from 'node:fs'
import { giveUp, optionsOf } from '#chaos/options.js'
import { runIsolated } from './alone.ts'
import { flood } from './flood.ts'
import { hitRatios } from './hit-ratios.ts'
import { fileTrace, syntheticTraces } from './traces.ts'

const usage = 'npm run bench -- store [--quick] [--only=memory,hits,pauses,roles,fuzz,flood] [--traces=<folder>]'
const options = optionsOf(usage, {
  quick: { type: 'boolean', default: false },
  only: { type: 'string', default: 'memory,flood,hits,fuzz,pauses,roles' },
  traces: { type: 'string' },
})
const isQuick = options.quick
const parts: Record<string, () => void | Promise<void>> = {
  memory,
  flood: floods,
  hits,
  fuzz: fuzzing,
  pauses: delays,
  roles,
}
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

function hits(): void {
  heading('hit ratio in percent, by capacity as a share of the data')
  const accessesMax = isQuick ? 500_000 : Number.POSITIVE_INFINITY
  const names = options.traces === undefined ? [] : readdirSync(options.traces)
  const files = names.filter((name) => name.endsWith('.u32be.gz')).map((name) => name.slice(0, -'.u32be.gz'.length))
  const real = files.flatMap((name) => fileTrace(options.traces as string, name, accessesMax) ?? [])
  const rows = [...real, ...syntheticTraces(isQuick ? 200_000 : 400_000)].flatMap(hitRatios)
  console.table(
    rows.map(({ trace, share, ratios, lead, isGood }) => ({
      trace,
      'capacity, %': share * 100,
      ...Object.fromEntries(Object.entries(ratios).map(([name, ratio]) => [name, round(ratio)])),
      'vs. best policy': round(lead),
      good: isGood,
    })),
  )
  checkTarget('rows too far below the best', rows.filter(({ isGood }) => !isGood).length, 0)
}

async function fuzzing(): Promise<void> {
  heading('sizes of 1 byte to 1 MiB in a full store, every value checked')
  const bytesMax = 64 * 2 ** 20
  const result = await runIsolated('fuzz', { bytesMax, forMs: isQuick ? 10_000 : 60_000, seed: Date.now() & 0xffff })
  console.log(result)
  checkTarget('resident set, MiB', result.rssMaxBytes / 2 ** 20, (bytesMax * 1.15) / 2 ** 20 + 100)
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
