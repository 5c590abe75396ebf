/** Tells the user which nodes a fleet-wide answer leaves out. */
import { exitCodes } from '../exit-code.ts'
import type { Report } from '../output/report.ts'
import type { MissingNode } from './ask-fleet.ts'

const phrases: Readonly<Record<MissingNode['cause'], string>> = {
  unreachable: 'did not respond',
  'older-version': 'runs an older version',
  refused: 'refused the request',
}

/** Returns one sentence for each node. */
export function missingNotes(missing: readonly MissingNode[]): string[] {
  return missing.map(({ node, cause, detail }) => `The answer leaves out ${node}, which ${phrases[cause]}: ${detail}.`)
}

/** Returns a command's note, with `notes` appended, and its exit code, which is 4 if any node is left out. */
export function coverageOf(
  missing: readonly MissingNode[],
  notes: readonly string[] = [],
): Pick<Report, 'note' | 'exitCode'> {
  const lines = [...missingNotes(missing), ...notes]
  return {
    ...(lines.length > 0 && { note: lines.join('\n') }),
    exitCode: missing.length === 0 ? exitCodes.ok : exitCodes.degraded,
  }
}
