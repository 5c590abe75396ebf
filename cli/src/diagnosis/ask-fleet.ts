/** Sends one request to every node of a fleet, and records which nodes gave no answer and why. */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { failureReasonOf, type RequestOptions, timedOutReason } from '../fleet/node-api.ts'
import { type Seed, type Survey, type SurveyedMember, surveyFleet } from '../fleet/survey.ts'
import { isMisdirected, type Target } from '../fleet/target.ts'

export interface NodeAnswer<Answer> {
  readonly node: string
  readonly answer: Answer
}

/** A node that a fleet-wide answer leaves out. */
export interface MissingNode {
  readonly node: string
  readonly cause: 'unreachable' | 'older-version' | 'refused'
  /** A short explanation, such as "connection refused". */
  readonly detail: string
}

/** Both lists are sorted by node name. Members that have left the fleet are in neither. */
export interface FleetAnswers<Answer> {
  readonly fleet: string
  readonly answers: readonly NodeAnswer<Answer>[]
  readonly missing: readonly MissingNode[]
}

/** Requests the answer of one node. */
export type AskNode<Answer> = (target: Target) => Promise<Answer>

/**
 * Discovers the members through the seeds, and calls `ask` for all of them concurrently. Rejects like `surveyFleet` if
 * no seed responds. If no node answers and one of them refused the request, it rejects with that node's error.
 */
export async function askFleet<Answer>(
  seeds: readonly Seed[],
  options: RequestOptions,
  ask: AskNode<Answer>,
): Promise<FleetAnswers<Answer>> {
  return askMembers(await surveyFleet(seeds, options), ask)
}

/** Does the same as `askFleet` for a fleet that has already been surveyed. */
export async function askMembers<Answer>(
  { fleet, members }: Survey,
  ask: AskNode<Answer>,
): Promise<FleetAnswers<Answer>> {
  let refusal: unknown
  const askMember = async (member: SurveyedMember): Promise<NodeAnswer<Answer> | MissingNode> => {
    const { name: node, view, status, silence = 'unreachable' } = member
    if (status === 'dead' && silence === timedOutReason)
      return { node, cause: 'unreachable', detail: 'the fleet has declared it dead' }
    if (view === undefined) return { node, cause: 'unreachable', detail: silence }
    try {
      return { node, answer: await ask(member.target) }
    } catch (error) {
      const missing = missingNodeOf(node, error)
      if (missing.cause === 'refused') refusal ??= error
      return missing
    }
  }
  const results = await Promise.all(members.filter(({ status }) => status !== 'left').map(askMember))
  const answers = results.filter((result) => 'answer' in result)
  if (answers.length === 0 && refusal !== undefined) throw refusal
  return { fleet, answers, missing: results.filter((result) => 'cause' in result) }
}

function missingNodeOf(node: string, error: unknown): MissingNode {
  if (!(error instanceof RingholdError) || isMisdirected(error))
    return { node, cause: 'unreachable', detail: failureReasonOf(error) }
  // The node has just served its topology at this URL, so a missing route cannot mean a wrong port.
  if (error.code === 'RINGHOLD_ROUTE_NOT_FOUND') return { node, cause: 'older-version', detail: 'upgrade it' }
  return { node, cause: 'refused', detail: failureReasonOf(error) }
}
