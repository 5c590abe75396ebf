/** Collects every node's topology, statistics and health, from which `doctor` and `wait` judge a fleet. */

import { fetchHealth, fetchStats, type RequestOptions, timedOutReason } from '../fleet/node-api.ts'
import { type SurveyedMember, shownStatus, surveyFleet } from '../fleet/survey.ts'
import type { Target } from '../fleet/target.ts'
import type { Evidence } from './diagnosis.ts'

/** Queries all members. Rejects like `surveyFleet` if no seed responds. */
export async function gatherEvidence(seeds: readonly string[], requestOptions: RequestOptions): Promise<Evidence> {
  const survey = await surveyFleet(seeds, requestOptions)
  const fetchFrom = async <T>(
    members: readonly SurveyedMember[],
    request: (target: Target, options: RequestOptions) => Promise<T>,
  ): Promise<Map<string, T>> => {
    const replies = await Promise.all(
      members.map(async (member) => {
        const reply = await request(member.target, requestOptions).catch(() => undefined)
        return reply === undefined ? [] : [[member.name, reply] as const]
      }),
    )
    return new Map(replies.flat())
  }
  const responding = survey.members.filter(({ view }) => view !== undefined)
  // Also request the health report of a member that failed without a timeout. It may only have refused the access
  // token, which the health report does not require.
  const refusing = survey.members.filter(
    (member) => shownStatus(member) === 'unreachable' && member.silence !== timedOutReason && !member.isMisdirected,
  )
  const [stats, health] = await Promise.all([
    fetchFrom(responding, fetchStats),
    fetchFrom([...responding, ...refusing], fetchHealth),
  ])
  return { survey, stats, health }
}
