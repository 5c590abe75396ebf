/**
 * Handles If-Match and If-None-Match (RFC 9110 §13). They become the condition of a write, or select the status of a
 * read.
 */
import {
  type Condition,
  conditionVersionsMax,
  type Outcome,
  parseEtags,
  RingholdError,
  type Version,
} from '@ringhold/sdk/internal/protocol'
import { quoted } from '../../net/validation-errors.ts'
import { conditionHolds } from '../../replication/commands/in-flight-write.ts'
import type { CommandResult } from '../../replication/executor.ts'
import type { NodeCommand } from '../../replication/node-command.ts'

/**
 * The maximum number of compare-and-set attempts for a write whose condition lists too many entity tags for one frame.
 * An attempt fails if another write changes the key first.
 */
export const longConditionAttemptsMax = 16

/** Matches an element of a precondition header that would be an entity tag if it had double quotes. */
const bareEtag = /^[ \t]*(?!\*[ \t]*$)[!#-~]+[ \t]*$/

/** The raw precondition headers of a request. */
export interface ConditionHeaders {
  readonly 'if-match'?: string | undefined
  readonly 'if-none-match'?: string | undefined
}

/**
 * Converts the precondition headers to the condition of a write. Returns undefined if there are no such headers. If
 * both headers are present, the versions in If-None-Match are removed from the If-Match list. If the two headers
 * contradict each other, the condition never holds.
 */
export function conditionOf(headers: ConditionHeaders): Condition | undefined {
  const match = etagsOf(headers, 'if-match')
  const noneMatch = etagsOf(headers, 'if-none-match')
  if (match === undefined) {
    if (noneMatch === undefined) return undefined
    return noneMatch === '*' ? { type: 'absent' } : { type: 'not-version', versions: noneMatch }
  }
  if (noneMatch === undefined) return match === '*' ? { type: 'present' } : { type: 'version', versions: match }
  // If-Match requires the key to exist and `If-None-Match: *` requires it not to, so this condition never holds.
  if (noneMatch === '*') return { type: 'version', versions: [] }
  if (match === '*') {
    throw new RingholdError('RINGHOLD_BAD_CONDITION', {
      detail: '"If-Match: *" cannot be combined with a list of entity tags in If-None-Match',
    })
  }
  const excluded = new Set(noneMatch)
  return { type: 'version', versions: match.filter((version) => !excluded.has(version)) }
}

/**
 * Executes a conditional command, however many versions its condition lists. Only a batch request can list more
 * versions than fit in a protocol frame. This node then checks the key's current version against the list, and runs the
 * command as a compare-and-set on that version.
 */
export async function executeWithAnyCondition(
  command: NodeCommand,
  execute: (command: NodeCommand) => CommandResult | Promise<CommandResult>,
): Promise<Outcome> {
  const { condition } = command
  if (condition === undefined || !('versions' in condition) || condition.versions.length <= conditionVersionsMax) {
    return (await execute(command)).outcome
  }
  // The first attempt is meant to fail, because its error contains the key's current version. An empty list of versions
  // never matches.
  let expected: Condition = { type: 'version', versions: [] }
  for (let attempt = 0; attempt < longConditionAttemptsMax; attempt++) {
    const narrowed = command.kept()
    narrowed.condition = expected
    const { outcome } = await execute(narrowed)
    if (outcome.type !== 'condition-failed' || !conditionHolds(condition, outcome.version)) return outcome
    expected = outcome.version === undefined ? { type: 'absent' } : { type: 'version', versions: [outcome.version] }
  }
  const detail = `the key kept changing while a condition with over ${conditionVersionsMax} entity tags was evaluated`
  throw new RingholdError('RINGHOLD_OVERLOADED', { detail })
}

/** The result of a read's preconditions: send the value, reply 304, or reply 412. */
export type PreconditionResult = 'send' | 'not-modified' | 'failed'

/**
 * Returns a function that evaluates the preconditions of a GET or HEAD against an entry's version, in the order of RFC
 * 9110 §13.2.2. Returns undefined if the request has none.
 */
export function preconditionCheckOf(headers: ConditionHeaders): ((version: Version) => PreconditionResult) | undefined {
  if (headers['if-match'] === undefined && headers['if-none-match'] === undefined) return undefined
  const match = etagsOf(headers, 'if-match')
  const noneMatch = etagsOf(headers, 'if-none-match')
  return (version) => {
    if (match !== undefined && match !== '*' && !match.includes(version)) return 'failed'
    return noneMatch !== undefined && (noneMatch === '*' || noneMatch.includes(version)) ? 'not-modified' : 'send'
  }
}

/** Returns whether If-Match fails because it names the current version only in a weak tag, or has no other versions. */
export function failsForWeakTag(ifMatch: string, version: Version): boolean {
  const [strong, all] = [parseEtags(ifMatch, 'strong'), parseEtags(ifMatch, 'weak')]
  if (!Array.isArray(strong) || !Array.isArray(all) || strong.includes(version)) return false
  return all.includes(version) || (all.some(Number.isFinite) && !strong.some(Number.isFinite))
}

function etagsOf(headers: ConditionHeaders, name: keyof ConditionHeaders): '*' | Version[] | undefined {
  const text = headers[name]
  if (text === undefined) return undefined
  const etags = parseEtags(text, name === 'if-match' ? 'strong' : 'weak')
  if (etags !== undefined) return etags
  const bare = text.split(',').find((element) => bareEtag.test(element))
  const detail =
    bare === undefined
      ? `the ${name} header must be * or a list of quoted entity tags, but is ${quoted(text)}`
      : `the entity tag ${quoted(bare.trim()).slice(1, -1)} in the ${name} header is missing its double quotes; in a shell, put the whole header in single quotes`
  throw new RingholdError('RINGHOLD_BAD_CONDITION', { detail })
}
