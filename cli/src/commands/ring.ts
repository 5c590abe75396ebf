/** `ringhold ring` shows how many ring tokens each node owns, and checks that all nodes compute the same ring. */
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { exitCodes } from '../exit-code.ts'
import { type Audit, auditOf } from '../fleet/audit.ts'
import { areAllMembersUp, surveyFleet, viewsOf } from '../fleet/survey.ts'
import { countText, percentText, plural } from '../output/format.ts'
import type { Report } from '../output/report.ts'
import { tableOf } from '../output/table.ts'

export function addRing(program: Command, shell: Shell): void {
  program
    .command('ring')
    .summary('show the distribution of ring tokens and verify the ring')
    .description(
      "Recomputes the ring from each node's member list, and verifies that every ring token has all its owners and that every node reports the same, correct checksum. Exits with code 4 if a check fails, or if a member is dead or unreachable.",
    )
    .addHelpText('before', examples('ringhold ring', "ringhold ring --json | jq '.faults'"))
    .action((_options, command: Command) => shell.run(command, auditRing))
}

export async function auditRing(context: Context): Promise<Report> {
  const survey = await surveyFleet(context.seeds, context.requestOptions)
  const views = viewsOf(survey)
  const audit = auditOf(views)
  const isHealthy = audit.faults.length === 0 && areAllMembersUp(survey)
  return {
    document: { fleet: survey.fleet, checkedNodes: views.map(({ node }) => node), ...audit },
    text: `${tableText(audit)}\n\n${verdict(audit, views.length)}`,
    exitCode: isHealthy ? exitCodes.ok : exitCodes.degraded,
  }
}

function tableText({ shares, tokens }: Audit): string {
  const columns = [
    { title: 'NODE' },
    { title: 'RING TOKENS', align: 'right' },
    { title: 'SHARE', align: 'right' },
    { title: 'VS MEAN', align: 'right' },
    { title: 'REPLICAS', align: 'right' },
  ] as const
  const rows = shares.map((share) => [
    share.node,
    countText(share.tokens),
    percentText(share.tokens / tokens),
    percentText(share.ofMean),
    countText(share.replicas),
  ])
  return tableOf(columns, rows)
}

function verdict({ faults, ring, tokens }: Audit, nodes: number): string {
  if (faults.length > 0) return ['The ring check failed:', ...faults.map((fault) => `  ${fault}`)].join('\n')
  return `All ${countText(tokens)} ring tokens are assigned. The locally computed checksum ${ring} matches on ${plural(nodes, 'node')}.`
}
