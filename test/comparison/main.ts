/** The command `npm run compare`. test/comparison/README.md describes the method. */
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { type Build, buildAt, previousRelease, thisCheckout } from './build.ts'
import { compareAll, findingsOf, textOf, titleOf } from './compare.ts'
import { allRows, gateRows, nameOf, releaseRows, releaseSeedsMin, valuesOf } from './rows.ts'

const usage = `Usage: npm run compare -- [options] [value ...]

Runs the same programs on this build and on the previous release, and exits with 1 if this build is worse.
Values such as "busy key" or "200 ms" select the rows that have them all. A row's whole name runs that row.

  --release         run the rows and seeds of the release step, instead of those of the gate
  --table           print every figure that is not 0, and not only the differences
  --bail            stop at the first row with a finding
  --build FOLDER    judge another built checkout
  --against FOLDER  compare with another built checkout, instead of the previous release`

const { values: flags, positionals } = parseOrExit()
if (flags.help) exitWith(0, usage)
const wanted = positionals.flatMap((text) => text.split(', '))
const named = allRows.filter((row) => nameOf(row) === wanted.join(', '))
const offered = named.length > 0 ? named : flags.release ? releaseRows() : gateRows()
const rows = offered.filter((row) => wanted.every((value) => valuesOf(row).includes(value)))
if (rows.length === 0) {
  const known = [...new Set(allRows.flatMap(valuesOf))].join(', ')
  exitWith(
    2,
    `No row of this run has "${wanted.join(', ')}". Add --release, or name a whole row with these values: ${known}.`,
  )
}

const build = checkoutAt(flags.build ?? thisCheckout)
const release = flags.against === undefined ? await previousRelease() : checkoutAt(flags.against)
const totals = { rows: 0, runs: 0, findings: 0 }
const reasons = new Set<string>()
try {
  for await (const compared of compareAll(
    rows,
    { release, build },
    { seedsMin: flags.release ? releaseSeedsMin : 1 },
  )) {
    const findings = findingsOf(compared).length
    console.log(`${findings > 0 ? 'not ok' : 'ok'} - ${titleOf(compared)}`)
    for (const line of compared.lines) {
      const { verdict } = line
      if (verdict || (flags.table && line.release + line.build !== 0)) console.log(`    ${textOf(line)}`)
      if (typeof verdict === 'object') reasons.add(`${verdict.name}: ${verdict.reason}`)
    }
    totals.rows++
    totals.runs += compared.seeds
    totals.findings += findings
    if (flags.bail && findings > 0) break
  }
} finally {
  await Promise.all([release.close(), build.close()])
}
console.log(['', ...reasons].join('\n'))
console.log(`Rows: ${totals.rows}. Runs of each build: ${totals.runs}. Findings: ${totals.findings}.`)
process.exit(totals.findings > 0 ? 1 : 0)

function checkoutAt(folder: string): Build {
  if (existsSync(join(folder, 'sdk/dist/index.js'))) return buildAt(resolve(folder))
  return exitWith(2, `${folder} is not built. Run \`npm ci && npm run build\` there.`)
}

function parseOrExit() {
  const [flag, text] = [{ type: 'boolean' }, { type: 'string' }] as const
  const options = { release: flag, table: flag, bail: flag, help: flag, build: text, against: text }
  try {
    return parseArgs({ options, allowPositionals: true })
  } catch (error) {
    return exitWith(2, `${(error as Error).message}\n\n${usage}`)
  }
}

function exitWith(code: number, text: string): never {
  console[code === 0 ? 'log' : 'error'](text)
  process.exit(code)
}
