/** `ringhold ping` checks that every node responds, and measures the round-trip times. */
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { exitCodes } from '../exit-code.ts'
import { failureReasonOf, fetchHealth, type RequestOptions } from '../fleet/node-api.ts'
import { type SurveyedMember, surveyFleet } from '../fleet/survey.ts'
import { latencyText } from '../output/format.ts'
import type { Report } from '../output/report.ts'
import { tableOf } from '../output/table.ts'

interface Ping {
  readonly node: string
  readonly url: string
  readonly ready: boolean
  /** The round-trip time. Absent if the node did not respond. */
  readonly ms?: number
  /** The reason why the node is not ready. */
  readonly reason?: string | undefined
}

export function addPing(program: Command, shell: Shell): void {
  program
    .command('ping')
    .summary('check that every node responds')
    .description(
      'Sends a readiness check to every node and prints the round-trip times. Exits with code 4 if a node does not respond or is not ready, and with code 1 if no node responds.',
    )
    .addHelpText('before', examples('ringhold ping', 'ringhold ping --nodes 10.0.0.1:7001 --timeout 2s'))
    .action((_options, command: Command) => shell.run(command, pingFleet))
}

const columns = [{ title: 'NODE' }, { title: 'URL' }, { title: 'TIME', align: 'right' }, { title: 'REPLY' }] as const

async function pingFleet({ seeds, requestOptions }: Context): Promise<Report> {
  const { fleet, members } = await surveyFleet(seeds, requestOptions)
  const nodes: Ping[] = []
  // Ping one node at a time, so that handling one node's reply does not inflate another node's round-trip time.
  for (const member of members) if (member.status !== 'left') nodes.push(await ping(member, requestOptions))
  const rows = nodes.map(({ node, url, ms, reason }) => [
    node,
    url,
    ms === undefined ? '-' : latencyText(ms),
    reason ?? 'PONG',
  ])
  return {
    document: { fleet, nodes },
    text: tableOf(columns, rows),
    exitCode: nodes.every(({ ready }) => ready) ? exitCodes.ok : exitCodes.degraded,
  }
}

async function ping(member: SurveyedMember, options: RequestOptions): Promise<Ping> {
  const target = { node: member.name, url: member.target.url }
  if (member.view === undefined) return { ...target, ready: false, reason: member.silence }
  const startedAt = performance.now()
  try {
    const { unready } = await fetchHealth(member.target, options)
    const ms = Number((performance.now() - startedAt).toFixed(2))
    return { ...target, ready: unready === undefined, ms, reason: unready }
  } catch (error) {
    return { ...target, ready: false, reason: failureReasonOf(error) }
  }
}
