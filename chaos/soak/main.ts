/** `npm run soak`: runs three real nodes under sustained, mixed load. Exits with 1 if a requirement is not met. */
import { selfChecks } from '@ringhold/sdk/internal/protocol'
import { defaultSeed, giveUp, optionsOf } from '../options.ts'
import { isStarved, waitShareOf } from './cpu-waits.ts'
import { type SoakOptions, SoakRun } from './run.ts'
import { valueBytesMax } from './values.ts'
import { rowsOf, tableOf } from './verdict.ts'

const usage = `npm run soak [-- OPTIONS]

  --duration=3m    minimum time under load, in s, m or h; from 10m, growing memory fails the run
  --seed=N         seed of the workload (default: the variable SEED, or 1)
  --memory=64MiB   memory of each node
  --largest=8MiB   size of the largest values
  --deletes=10000  deletes per second
  --tags=1000      tag invalidations per second
  --load=1         factor for the rates of all other operations
  --timeout=30s    time after which a call fails (10s in a strict run)
  --unequal        give the nodes 1, 2 and 1.5 times the memory, and the weights 1, 1 and 2
  --poison         let the nodes destroy returned buffers and objects, so that a later use fails
  --strict         also fail on low rates, slow restarts and growing memory; needs a fast, idle machine`

const retriesShownMax = 8
const timeUnits = { s: 1_000, m: 60_000, h: 3_600_000 }
const sizeUnits = { KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30 }

const values = optionsOf(usage, {
  duration: { type: 'string', default: '3m' },
  seed: { type: 'string', default: defaultSeed },
  memory: { type: 'string', default: '64MiB' },
  largest: { type: 'string', default: '8MiB' },
  deletes: { type: 'string', default: '10000' },
  tags: { type: 'string', default: '1000' },
  load: { type: 'string', default: '1' },
  timeout: { type: 'string' },
  unequal: { type: 'boolean', default: false },
  poison: { type: 'boolean', default: false },
  strict: { type: 'boolean', default: false },
})
const isStrict = values.strict
values.timeout ??= isStrict ? '10s' : '30s'
const options: SoakOptions = {
  durationMs: quantityOf('duration', timeUnits),
  isStrict,
  seed: quantityOf('seed'),
  memoryBytes: Math.round(quantityOf('memory', sizeUnits)),
  isUnequal: values.unequal,
  largestBytes: Math.round(quantityOf('largest', sizeUnits)),
  deletesPerSecond: quantityOf('deletes'),
  tagsPerSecond: quantityOf('tags'),
  load: quantityOf('load'),
  timeoutMs: quantityOf('timeout', timeUnits),
}
if (options.largestBytes > valueBytesMax) giveUp(usage, `--largest must be at most 8MiB, not ${values.largest}`)

selfChecks.poisons = values.poison
const interruption = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => interruption.abort())

const flags = Object.entries(values).flatMap(([name, value]) =>
  typeof value === 'boolean' ? (value ? `--${name}` : []) : `--${name}=${value}`,
)
print(`npm run soak -- ${flags.join(' ')}`)
const result = await SoakRun.run(options, print, interruption.signal)
const rows = rowsOf(result, options)
const failed = rows.filter(({ status }) => status === 'FAILED')
if (failed.length > 0) {
  for (const text of [...result.logs, ...result.leaks, ...result.findings.examples]) print(`\n${text}`)
  for (const [label, { count, first }] of result.findings.failures) print(`${count} × ${label}, first ${first}`)
  if (result.abortedBy !== undefined) print(`\nThe run was aborted: ${result.abortedBy}`)
}
printRetries()
print(`\n${tableOf(rows)}\n`)
print(failed.length === 0 ? 'soak: passed' : `soak: FAILED: ${failed.map(({ name }) => name).join('; ')}`)
// Exit explicitly once the output is written, because an aborted run may still be waiting for a node that is gone.
process.stdout.write('', () => process.exit(failed.length === 0 ? 0 : 1))

/** Prints the first retryable errors that fail the run, and the first that are excused. */
function printRetries(): void {
  const { findings, cpuWaits } = result
  for (const verdict of ['not excused', 'excused']) {
    const retries = findings.retries.filter((retry) => isStarved(retry, cpuWaits) === (verdict === 'excused'))
    for (const retry of retries.slice(0, retriesShownMax)) {
      const [percent, ms] = [100 * waitShareOf(retry, cpuWaits), retry.endedMs - retry.beganMs].map(Math.round)
      print(`${verdict}, a node waited for a CPU for ${percent} % of ${ms} ms: ${retry.description}`)
    }
  }
}

function quantityOf(
  name: Exclude<keyof typeof values, 'strict' | 'poison' | 'unequal'>,
  units: Record<string, number> = { '': 1 },
): number {
  const [, amount, unit = ''] = /^(\d+(?:\.\d+)?)([A-Za-z]*)$/.exec(values[name] ?? '') ?? []
  const quantity = Number(amount) * (units[unit] ?? Number.NaN)
  if (!Number.isNaN(quantity)) return quantity
  const expected = '' in units ? 'a number' : `a number followed by one of ${Object.keys(units).join(', ')}`
  return giveUp(usage, `--${name} must be ${expected}, not "${values[name]}"`)
}

function print(text: string): void {
  process.stdout.write(`${text}\n`)
}
