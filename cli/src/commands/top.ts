/** `ringhold top` shows live statistics for each node. */
import type { Readable } from 'node:stream'
import { setTimeout as pause } from 'node:timers/promises'
import type { Command } from 'commander'
import { DurationOption, examples, integerInRange } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { exitCodes } from '../exit-code.ts'
import { addressNotes, isBehindTlsProxy } from '../fleet/address-notes.ts'
import { FleetFollower } from '../fleet/follower.ts'
import { hotKeysOf, hotKeysText } from '../fleet/hot-keys.ts'
import { fetchStats, type NodeStats } from '../fleet/node-api.ts'
import { type Rates, ratesOf, sumOf } from '../fleet/rates.ts'
import { NoNodesError } from '../fleet/survey.ts'
import { StopSignals } from '../local-fleet/stop-signals.ts'
import { trusted } from '../output/escaping.ts'
import { bytesText, countText, percentText } from '../output/format.ts'
import { jsonLine, type Report } from '../output/report.ts'
import { tableOf } from '../output/table.ts'
import { writeTo } from '../output/terminal.ts'

interface TopOptions {
  readonly everyMs: number
  readonly times: number
}

const everyMsMin = 100
const everyMsMax = 3_600_000
const timesMax = 1_000_000
/** ANSI sequence that moves the cursor to the top left and clears the screen. */
const clearScreen = trusted('\x1b[H\x1b[J')

export function addTop(program: Command, shell: Shell): void {
  program
    .command('top')
    .summary('show live statistics per node')
    .description(
      'Shows the throughput, hit ratio, evictions and memory use of each node, the rate of messages, and the hot keys. Refreshes until you press q or Ctrl-C.',
    )
    .option('--every-ms <ms>', 'refresh interval in milliseconds', integerInRange(everyMsMin, everyMsMax), 1_000)
    .addOption(new DurationOption('every', { minMs: everyMsMin, maxMs: everyMsMax }))
    .option('--times <count>', 'exit after this many refreshes', integerInRange(1, timesMax), timesMax)
    .addHelpText('before', examples('ringhold top', 'ringhold top --times 1 --json'))
    .action((options: TopOptions, command: Command) => shell.run(command, (context) => watchNodes(context, options)))
}

/**
 * Polls the nodes and prints a table per poll, or a JSON line with `--json`. On a terminal, each table replaces the
 * previous one. Behind a proxy that terminates TLS, it prints only the reason, because no poll could cover the fleet.
 */
export async function watchNodes(context: Context, { everyMs, times }: TopOptions): Promise<Report> {
  const { stdout } = context.terminal
  const isTerminal = 'isTTY' in stdout && stdout.isTTY === true
  const stop = new StopSignals()
  const restoreInput = isTerminal && process.stdin.isTTY ? onQuitKey(process.stdin, () => stop.request()) : undefined
  // Exit at once, because the loop may be waiting for a node that does not respond, or for a reader of its output.
  void stop.received().then(() => {
    restoreInput?.()
    process.exit()
  })
  try {
    const follower = new FleetFollower()
    let before = await poll(context, follower)
    if (before.isBehindTlsProxy) {
      await writeTo(context.terminal.stderr, `${before.notes.join('\n')}\n`)
      return { exitCode: exitCodes.degraded }
    }
    for (let time = 0; time < times; time++) {
      await pause(everyMs)
      const now = await poll(context, follower).catch((error: unknown) => lostPoll(before, error))
      const nodes = compare(before, now)
      const hotKeys = hotKeysOf([...now.nodes.values()])
      before = now
      if (context.format === 'json') await writeTo(stdout, jsonLine({ nodes, hotKeys }))
      else {
        const notes = [...now.notes, ...(restoreInput ? ['Press q to quit.'] : [])]
        const text = tableText(nodes) + hotKeysText(hotKeys) + (notes.length > 0 ? `\n\n${notes.join('\n')}` : '')
        await writeTo(stdout, `${isTerminal ? clearScreen : ''}${text}\n${isTerminal ? '' : '\n'}`)
      }
    }
    return {}
  } finally {
    restoreInput?.()
    stop.dispose()
  }
}

/**
 * Calls `quit` when the user presses q or Ctrl-C, and returns a function that restores the terminal. Single key presses
 * arrive only in raw mode, in which the terminal no longer turns Ctrl-C into a signal.
 */
export function onQuitKey(input: Readable & { setRawMode(isRaw: boolean): unknown }, quit: () => void): () => void {
  const onData = (keys: Buffer) => {
    if (['q', 'Q', '\x03'].some((key) => keys.includes(key))) quit()
  }
  input.setRawMode(true)
  input.on('data', onData)
  return () => {
    input.off('data', onData).pause()
    input.setRawMode(false)
  }
}

interface Poll {
  readonly atMs: number
  /** Statistics by node name. The value is undefined for a node that did not respond. */
  readonly nodes: ReadonlyMap<string, NodeStats | undefined>
  /** Sentences that explain why nodes are missing. */
  readonly notes: readonly string[]
  readonly isBehindTlsProxy?: boolean
}

async function poll({ seeds, requestOptions: asking }: Context, follower: FleetFollower): Promise<Poll> {
  const survey = await follower.survey(seeds, { ...asking, onSurvey: undefined })
  const present = survey.members.filter(({ status }) => status !== 'left')
  const stats = await Promise.all(
    present.map(async (member) => {
      const answer = member.view && (await fetchStats(member.target, asking).catch(() => undefined))
      return [member.name, answer] as const
    }),
  )
  return {
    atMs: performance.now(),
    nodes: new Map(stats),
    notes: addressNotes(survey),
    isBehindTlsProxy: isBehindTlsProxy(survey, asking),
  }
}

/** Returns a poll without statistics if no node responded, because the fleet may be restarting. Rethrows other errors. */
function lostPoll({ nodes }: Poll, error: unknown): Poll {
  if (!(error instanceof NoNodesError)) throw error
  const silent = [...nodes.keys()].map((name) => [name, undefined] as const)
  return { atMs: performance.now(), nodes: new Map(silent), notes: [`Still trying: ${error.facts.detail}`] }
}

interface TopRow {
  readonly node: string
  readonly entries?: number
  readonly bytes?: number
  readonly memoryBytesMax?: number
  readonly perSecond?: Rates
}

function compare(before: Poll, now: Poll): TopRow[] {
  return [...now.nodes].map(([node, stats]) => {
    if (stats === undefined) return { node }
    const { entries, bytes, memoryBytesMax } = stats
    const last = before.nodes.get(node)
    return {
      node,
      entries,
      bytes,
      memoryBytesMax,
      ...(last && { perSecond: ratesOf(last, stats, now.atMs - before.atMs) }),
    }
  })
}

const columns = [
  { title: 'NODE' },
  { title: 'GETS/S', align: 'right' },
  { title: 'HIT RATIO', align: 'right' },
  { title: 'SETS/S', align: 'right' },
  { title: 'DELETES/S', align: 'right' },
  { title: 'EVICTED/S', align: 'right' },
  { title: 'ENTRIES', align: 'right' },
  { title: 'MEMORY', align: 'right' },
  { title: 'USED', align: 'right' },
] as const

function tableText(nodes: readonly TopRow[]): string {
  const total = {
    entries: sum(nodes, 'entries'),
    bytes: sum(nodes, 'bytes'),
    memoryBytesMax: sum(nodes, 'memoryBytesMax'),
    perSecond: sumOf(nodes.flatMap(({ perSecond }) => perSecond ?? [])),
  }
  const rows = nodes.map(({ node, ...figures }) => [node, ...cellsOf(figures)])
  const { published, delivered, limiterDenials } = total.perSecond
  const hasFigures = nodes.some(({ perSecond }) => perSecond !== undefined)
  const parts = [tableOf(columns, [...rows, ['total', ...cellsOf(hasFigures ? total : {})]])]
  if (published + delivered > 0)
    parts.push(`Messages per second: ${countText(published)} published, ${countText(delivered)} delivered`)
  if (limiterDenials > 0) parts.push(`Denied limiter calls per second: ${countText(limiterDenials)}`)
  return parts.join('\n\n')
}

function sum(nodes: readonly TopRow[], name: 'entries' | 'bytes' | 'memoryBytesMax'): number {
  return nodes.reduce((sum, node) => sum + (node[name] ?? 0), 0)
}

function cellsOf({ perSecond, entries, bytes = 0, memoryBytesMax = 0 }: Omit<TopRow, 'node'>): string[] {
  if (perSecond === undefined || entries === undefined) return columns.slice(1).map(() => '-')
  const { hits, misses, sets, deletes, evictions } = perSecond
  const gets = hits + misses
  return [
    countText(gets),
    gets === 0 ? '-' : percentText(hits / gets),
    ...[sets, deletes, evictions, entries].map(countText),
    bytesText(bytes),
    memoryBytesMax === 0 ? '-' : percentText(bytes / memoryBytesMax),
  ]
}
