/** Validates a node's settings with the node's own rules, before a running node is stopped for them. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { groupingCachesIn } from '@ringhold/cache-node/internal/settings'
import { errorTable, RingholdError } from '@ringhold/sdk/internal/protocol'

const checkedWithinMs = 30_000
/** The start of every refusal's detail. The reason follows. */
export const refusalStart = 'nothing was changed, because '

/** Rejects with RINGHOLD_BAD_OPTION and the node's reason if a node could not start with this environment. */
export async function checkSettings(entry: string, env: NodeJS.ProcessEnv): Promise<void> {
  try {
    await promisify(execFile)(process.execPath, [entry, '--check'], { env, timeout: checkedWithinMs })
  } catch (cause) {
    const [, said] = /^ringhold: \w+: (.*)$/m.exec((cause as { stderr?: string }).stderr ?? '') ?? []
    const reason = said?.replace(`. ${errorTable.RINGHOLD_BAD_CONFIG.advice}`, '') ?? (cause as Error).message
    throw new RingholdError('RINGHOLD_BAD_OPTION', {
      detail: `${refusalStart}a node could not start: ${reason}`,
      cause,
    })
  }
}

/**
 * Throws RINGHOLD_BAD_OPTION if a node with this environment could not join nodes whose caches `inUse` have
 * `groupByHashTag`. Of the settings that must match between nodes, only this one can change while a supervisor runs: the
 * fleet's name, the replication factor and the variables of TLS and the secret are fixed, and running nodes reload the
 * files of the latter.
 */
export function checkGrouping(inUse: readonly string[], env: NodeJS.ProcessEnv): void {
  const conflict = groupingConflict(inUse, env)
  if (conflict === undefined) return
  throw new RingholdError('RINGHOLD_BAD_OPTION', {
    detail: `${refusalStart}a node could not join: ${conflict}`,
    advice:
      'Undo that change. The Redis databases 16 to 31 group by hash tag without the setting. To change it anyway, end `ringhold up` and start it with the new settings.',
  })
}

/** Returns the reason for which `checkGrouping` refuses a node, or undefined if it does not. */
export function groupingConflict(inUse: readonly string[], env: NodeJS.ProcessEnv): string | undefined {
  const wanted = groupingCachesIn(env) ?? inUse
  const changed = [...inUse, ...wanted].filter((cache) => inUse.includes(cache) !== wanted.includes(cache))
  if (changed.length === 0) return undefined
  const names = changed.map((cache) => `${cache}.groupByHashTag`).join(', ')
  return `its per-cache settings differ from those of the running nodes in ${names}`
}
