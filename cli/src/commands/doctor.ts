/** `ringhold doctor` checks a fleet for problems and suggests fixes. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { exitCodes } from '../exit-code.ts'
import { diagnose, type Evidence, type Finding, isProblem, transientCodes } from '../fleet/diagnosis.ts'
import { addressOf, fetchHealth, fetchStats, type RequestOptions } from '../fleet/node-api.ts'
import { surveyFleet, viewsOf } from '../fleet/survey.ts'
import { plural } from '../output/format.ts'
import type { Report } from '../output/report.ts'
import type { Painter } from '../output/terminal.ts'

/**
 * How long `doctor` keeps rechecking transient problems, which a fleet normally fixes by itself, before it reports
 * them.
 */
const recheckForMs = 5_000
const recheckEveryMs = 500

export function addDoctor(program: Command, shell: Shell): void {
  program
    .command('doctor')
    .summary('check the fleet for problems and suggest fixes')
    .description(
      'Queries every node and reports ring disagreements, dead or unreachable members, under-replicated tokens, clock skew, unresolvable host names, nearly full memory, CPU starvation, mixed versions and inconsistent cache settings. Exits with code 4 if it finds a problem.',
    )
    .addHelpText('before', examples('ringhold doctor', "ringhold doctor --json | jq -r '.findings[].text'"))
    .action((_options, command: Command) => shell.run(command, examine))
}

/**
 * Diagnoses the fleet. Findings that may be transient are rechecked for up to five seconds before they are reported.
 */
export async function examine(context: Context): Promise<Report> {
  const until = performance.now() + recheckForMs
  let evidence = await gather(context)
  let findings = diagnose(evidence)
  while (findings.some(({ code }) => transientCodes.has(code)) && performance.now() < until) {
    await pause(recheckEveryMs)
    evidence = await gather(context)
    findings = diagnose(evidence)
  }
  const { survey } = evidence
  const isHealthy = !findings.some(isProblem)
  return {
    document: { fleet: survey.fleet, isHealthy, nodes: viewsOf(survey).map(({ node }) => node), findings },
    text: [...findings.map((finding) => textOf(finding, context.paint)), summaryOf(evidence, findings)].join('\n'),
    exitCode: isHealthy ? exitCodes.ok : exitCodes.degraded,
  }
}

async function gather({ seeds, requestOptions: asking }: Context): Promise<Evidence> {
  const survey = await surveyFleet(seeds, asking)
  const answering = survey.members.filter(({ view }) => view !== undefined)
  const ask = async <T>(question: (url: string, asking: RequestOptions) => Promise<T>): Promise<Map<string, T>> => {
    const answers = await Promise.all(
      answering.map(async (member) => {
        const answer = await question(addressOf(member, asking), asking).catch(() => undefined)
        return answer === undefined ? [] : [[member.name, answer] as const]
      }),
    )
    return new Map(answers.flat())
  }
  const [stats, health] = await Promise.all([ask(fetchStats), ask(fetchHealth)])
  return { survey, stats, health }
}

function textOf(finding: Finding, paint: Painter): string {
  const mark = isProblem(finding) ? paint('red', 'problem') : paint('yellow', 'notice ')
  return `${mark}  ${finding.text}\n         ${finding.advice}`
}

function summaryOf({ survey }: Evidence, findings: readonly Finding[]): string {
  const nodes = plural(viewsOf(survey).length, 'node')
  if (findings.length === 0) return `No problems found: ${nodes} agree on the ring, and all keys are fully replicated.`
  return `\nFound ${plural(findings.filter(isProblem).length, 'problem')}; ${nodes} responded.`
}
