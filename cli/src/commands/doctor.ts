/** `ringhold doctor` checks a fleet for problems and suggests fixes. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { gatherEvictionNotices } from '../diagnosis/misses.ts'
import { diagnose, type Evidence, ownNotices, strictFindings, transientCodes } from '../doctor/diagnosis.ts'
import { gatherEvidence } from '../doctor/evidence.ts'
import { type Finding, isProblem } from '../doctor/finding.ts'
import { isRebalancing, underReplicatedEntriesOf } from '../doctor/readiness.ts'
import { survivalOf, survivalSentences } from '../doctor/survival.ts'
import { errorCodeOf, exitCodes } from '../exit-code.ts'
import { fetchHealth, type NodeStats } from '../fleet/node-api.ts'
import { viewsOf } from '../fleet/survey.ts'
import { plural } from '../output/format.ts'
import { errorLine, type Report } from '../output/report.ts'
import type { Painter } from '../output/terminal.ts'

/**
 * How long `doctor` keeps rechecking transient problems, which a fleet normally fixes by itself, before it reports
 * them.
 */
const recheckForMs = 5_000
const recheckEveryMs = 500

interface DoctorOptions {
  readonly strict?: boolean
}

export function addDoctor(program: Command, shell: Shell): void {
  program
    .command('doctor')
    .summary('check the fleet for problems and suggest fixes')
    .description(
      'Queries every node and reports ring disagreements, dead or unreachable members, under-replicated ring tokens, clock skew, unresolvable host names, nearly full memory, machines with too little memory for their nodes, misses caused by evictions, CPU starvation, mixed versions, inconsistent cache settings, nodes that differ in who may connect, open access beyond loopback, refused Redis commands and scripts, commands that an access token was denied, access tokens at their rate limit, refused client certificates, too many caches for default memory shares, broken links, failed handshakes with seeds, incomplete handovers, rejected files, and empty access token files. Predicts the cost of losing a node, a machine or a zone. Exits with code 4 if it finds a problem.',
    )
    .option(
      '--strict',
      'also fail on unsupported or oversized requests, keyspace subscriptions, nodes that differ in who may connect, broken links, rejected credential files, and risks of losing entries',
    )
    .addHelpText(
      'before',
      examples('ringhold doctor', 'ringhold doctor --strict', "ringhold doctor --json | jq -r '.findings[].text'"),
    )
    .action((options: DoctorOptions, command: Command) =>
      shell.run(command, (context) => examine(context, options).catch((error) => explainRefusal(context, error))),
    )
}

/**
 * Diagnoses the fleet. Findings that may be transient are rechecked for up to five seconds before they are reported.
 */
export async function examine(context: Context, { strict }: DoctorOptions): Promise<Report> {
  const until = performance.now() + recheckForMs
  let evidence = await gatherEvidence(context.seeds, context.requestOptions)
  let findings = diagnose(evidence)
  while (findings.some(({ code }) => transientCodes.has(code)) && performance.now() < until) {
    await pause(recheckEveryMs)
    evidence = await gatherEvidence(context.seeds, context.requestOptions)
    findings = diagnose(evidence)
  }
  const { survey } = evidence
  findings.push(...(await gatherEvictionNotices(survey, context.requestOptions)))
  if (strict) findings = strictFindings(findings, evidence)
  const survival = survivalOf(survey, evidence.stats)
  const isHealthy = !findings.some(isProblem)
  const silent = survey.silentSeeds.map(({ url, silence }) => `No node responded at ${url} (${silence}).`)
  return {
    document: {
      fleet: survey.fleet,
      isHealthy,
      nodes: viewsOf(survey).map(({ node }) => node),
      findings,
      survival: survival.failures,
    },
    text: [
      ...findings.map((finding) => textOf(finding, context.paint)),
      summaryOf(evidence, findings),
      ...survivalSentences(survival),
    ].join('\n'),
    ...(silent.length > 0 && { note: silent.join('\n') }),
    exitCode: isHealthy ? exitCodes.ok : exitCodes.degraded,
  }
}

/**
 * Handles the failure to examine a fleet. If the seeds refused the access token, their health reports may show why, and
 * can be read without an access token. Returns the error together with the notices found there, or rethrows it if there
 * are none.
 */
async function explainRefusal({ seeds, requestOptions, paint }: Context, error: unknown): Promise<Report> {
  if (errorCodeOf(error) !== 'RINGHOLD_UNAUTHORIZED') throw error
  const reports = await Promise.all(seeds.map((url) => fetchHealth({ url }, requestOptions).catch(() => [])))
  const findings = ownNotices(reports.flat())
  if (findings.length === 0) throw error
  return {
    document: { isHealthy: false, nodes: [], findings },
    text: findings.map((finding) => textOf(finding, paint)).join('\n'),
    note: errorLine(error).trimEnd(),
    exitCode: exitCodes.failure,
  }
}

function textOf(finding: Finding, paint: Painter): string {
  const mark = isProblem(finding) ? paint('red', 'problem') : paint('yellow', 'notice ')
  return `${mark}  ${finding.text}\n         ${finding.advice}`
}

/** Returns the line that follows the findings. */
export function summaryOf({ survey, stats }: Evidence, findings: readonly Finding[]): string {
  const nodes = plural(viewsOf(survey).length, 'node')
  if (findings.length === 0)
    return `No problems found: ${nodes} ${viewsOf(survey).length === 1 ? 'agrees' : 'agree'} on the ring, and ${replicationOf([...stats.values()])}.`
  return `\nFound ${plural(findings.filter(isProblem).length, 'problem')}; ${nodes} responded.`
}

function replicationOf(stats: readonly NodeStats[]): string {
  const lacking = underReplicatedEntriesOf(stats)
  if (lacking > 0) return `${plural(lacking, 'entry lacks', 'entries lack')} a copy`
  return stats.some(({ copies }) => isRebalancing(copies))
    ? 'rebalancing has not finished yet'
    : 'all keys are fully replicated'
}
