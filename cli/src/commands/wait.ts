/** `ringhold wait` waits until a fleet of a given size has formed, so that a script can go on to use it. */
import { setTimeout as pause } from 'node:timers/promises'
import type { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Command } from 'commander'
import { examples, integerInRange } from '../arguments.ts'
import { type Context, requestTimeoutMs, type Shell } from '../context.ts'
import { gatherEvidence } from '../doctor/evidence.ts'
import { underReplicatedEntriesOf, unreadinessOf } from '../doctor/readiness.ts'
import { errorCodeOf, exitCodes } from '../exit-code.ts'
import { viewsOf } from '../fleet/survey.ts'
import { plural, secondsText } from '../output/format.ts'
import type { Report } from '../output/report.ts'

const countMax = 10_000
const pollEveryMs = 250

export function addWait(program: Command, shell: Shell): void {
  program
    .command('wait')
    .summary('wait until the fleet is ready')
    .description(
      'Waits until at least <count> nodes are alive and ready, agree on the ring, and have finished rebalancing. The nodes need not be running yet. If entries lack a copy because a replica has no memory for them, it reports their number and still succeeds. Exits with code 4 and the reason if the fleet is not ready within the timeout, which is 60 s by default.',
    )
    .argument('<count>', 'number of nodes that the fleet should have', integerInRange(1, countMax))
    .addHelpText(
      'before',
      examples('ringhold wait 3', 'ringhold wait 5 --timeout 5m && ringhold restore fleet.jsonl.gz'),
    )
    .action((count: number, _options, command: Command) => shell.run(command, (context) => waitFor(context, count)))
}

async function waitFor(context: Context, count: number): Promise<Report> {
  const startedAt = performance.now()
  let state = await poll(context, count)
  while (state.reason !== undefined && performance.now() - startedAt < context.convergenceTimeoutMs) {
    await pause(pollEveryMs)
    state = await poll(context, count)
  }
  const { nodes, reason, underReplicatedEntries } = state
  const ms = Math.round(performance.now() - startedAt)
  const document = { ready: reason === undefined, nodes, reason, underReplicatedEntries, ms }
  if (reason === undefined) {
    const text = `The fleet is ready after ${secondsText(ms)}, with ${plural(nodes.length, 'node')}.`
    return { document, text: underReplicatedEntries > 0 ? `${text}\n${shortfallText(underReplicatedEntries)}` : text }
  }
  return { document, note: `The fleet is not ready after ${secondsText(ms)}: ${reason}`, exitCode: exitCodes.degraded }
}

function shortfallText(entries: number): string {
  const lack = plural(entries, 'entry lacks', 'entries lack')
  return `${lack} a copy, because a replica's memory is full, so a crash can lose entries. \`ringhold doctor\` has advice.`
}

/** Returns the names of the nodes that respond, the reason why the fleet is not ready, and its missing copies. */
async function poll({ seeds, requestOptions }: Context, count: number) {
  // Cap the timeout of each request, so that one unresponsive address cannot use up the time for the whole wait.
  const timeoutMs = Math.min(requestOptions.timeoutMs, requestTimeoutMs)
  try {
    const evidence = await gatherEvidence(seeds, { ...requestOptions, timeoutMs })
    return {
      nodes: viewsOf(evidence.survey).map(({ node }) => node),
      reason: unreadinessOf(evidence, count),
      underReplicatedEntries: underReplicatedEntriesOf(evidence.stats.values()),
    }
  } catch (error) {
    if (errorCodeOf(error) !== 'RINGHOLD_NO_NODES') throw error
    return {
      nodes: [],
      reason: (error as RingholdError).facts.detail ?? 'no node responded',
      underReplicatedEntries: 0,
    }
  }
}
