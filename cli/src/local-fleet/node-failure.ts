import { RingholdError } from '@ringhold/sdk/protocol'
import { lastLines } from './node-process.ts'
import type { NodeRecord } from './state-folder.ts'

/** Number of trailing log lines to search for a node's error message, which may be followed by stack traces. */
const linesSearched = 50

/** Returns the error for a node that keeps crashing. It quotes the node's own error message, which says what to fix. */
export function nodeFailure({ name, log }: Pick<NodeRecord, 'name' | 'log'>): RingholdError {
  const lines = lastLines(log, linesSearched)
  const said = lines.findLast((line) => line.startsWith('ringhold: ')) ?? lines.at(-1) ?? 'nothing'
  return new RingholdError('RINGHOLD_NODE_FAILED', {
    detail: `${name} failed to stay running. Its log ${log} ends with: ${said.replace(/\.$/, '')}`,
  })
}
