/** Validates a node's settings with the node's own rules, before a running node is stopped for them. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { errorTable, RingholdError } from '@ringhold/sdk/protocol'

const checkedWithinMs = 30_000

/** Rejects with RINGHOLD_BAD_OPTION and the node's reason if a node could not start with this environment. */
export async function checkSettings(entry: string, env: NodeJS.ProcessEnv): Promise<void> {
  try {
    await promisify(execFile)(process.execPath, [entry, '--check'], { env, timeout: checkedWithinMs })
  } catch (cause) {
    const [, said] = /^ringhold: \w+: (.*)$/m.exec((cause as { stderr?: string }).stderr ?? '') ?? []
    const reason = said?.replace(`. ${errorTable.RINGHOLD_BAD_CONFIG.advice}`, '') ?? (cause as Error).message
    throw new RingholdError('RINGHOLD_BAD_OPTION', {
      detail: `nothing was changed, because a node could not start: ${reason}`,
      cause,
    })
  }
}
