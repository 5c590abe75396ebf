/** `ringhold members` shows each node's view of the membership, and whether the views agree. */
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { exitCodes } from '../exit-code.ts'
import { type Agreement, agreementOf } from '../fleet/agreement.ts'
import {
  areAllMembersUp,
  type Survey,
  type SurveyedMember,
  shownStatus,
  splitsOf,
  surveyFleet,
  viewsOf,
} from '../fleet/survey.ts'
import type { Report } from '../output/report.ts'
import { tableOf } from '../output/table.ts'
import { type Painter, statusCell } from '../output/terminal.ts'

export function addMembers(program: Command, shell: Shell): void {
  program
    .command('members')
    .summary('list the members and check that all nodes agree')
    .description(
      'Fetches the membership view of every node and compares them. Exits with code 4 if the views differ, or if a member is dead or unreachable.',
    )
    .addHelpText('before', examples('ringhold members', "ringhold members --json | jq '.agree'"))
    .action((_options, command: Command) => shell.run(command, listMembers))
}

export async function listMembers(context: Context): Promise<Report> {
  const survey = await surveyFleet(context.seeds, context.requestOptions)
  const ofMembers = agreementOf(viewsOf(survey))
  const splits = splitsOf(survey)
  const agreement = {
    ...ofMembers,
    agree: ofMembers.agree && splits.length === 0,
    differences: [...ofMembers.differences, ...splits],
  }
  const isHealthy = agreement.agree && areAllMembersUp(survey)
  return {
    document: documentOf(survey, agreement),
    text: `${tableText(survey, context.paint)}\n\n${verdict(survey, agreement)}`,
    exitCode: isHealthy ? exitCodes.ok : exitCodes.degraded,
  }
}

function documentOf(survey: Survey, { agree, ring, differences }: Agreement) {
  const members = survey.members.map((member) => ({
    name: member.name,
    url: member.url,
    status: shownStatus(member),
    ring: member.view?.ring,
    silence: member.silence,
    sees: member.view && Object.fromEntries(member.view.members.map(({ name, status }) => [name, status])),
  }))
  return { fleet: survey.fleet, agree, ring, differences, members }
}

function tableText(survey: Survey, paint: Painter): string {
  const columns = ['NODE', 'STATUS', 'URL', 'MEMBERS SEEN', 'RING'].map((title) => ({ title }))
  const rows = survey.members.map((member) => [
    member.name,
    statusCell(paint, shownStatus(member)),
    member.url,
    viewText(member),
    member.view?.ring ?? '-',
  ])
  return tableOf(columns, rows)
}

/** Summarizes a node's membership view, as in `4 alive, 1 dead`, or gives the reason why the node did not respond. */
function viewText({ view, silence }: SurveyedMember): string {
  if (!view) return silence === undefined ? '-' : `- (${silence})`
  const counts = new Map<string, number>()
  for (const member of view.members) {
    const status = member.isWrittenOff ? 'written off' : member.status
    counts.set(status, (counts.get(status) ?? 0) + 1)
  }
  return [...counts].map(([status, count]) => `${count} ${status}`).join(', ')
}

function verdict(survey: Survey, { agree, differences }: Agreement): string {
  const answering = viewsOf(survey).length
  if (!agree) return ['The nodes disagree:', ...differences.map((line) => `  ${line}`)].join('\n')
  if (answering === 1) return 'Only one node responded.'
  return `All ${answering} responding nodes agree on the ring.`
}
