/** Finds the variables that a user has set for a command in vain, because the nodes inherit those of `ringhold up`. */
import { askSupervisor } from './control-client.ts'
import { plainVariablesOf } from './node-process.ts'
import type { StateFolder } from './state-folder.ts'

/** Returns a warning for each variable whose value differs from the fleet's, except those that the command applies. */
export async function ignoredVariableWarnings(
  folder: StateFolder,
  env: NodeJS.ProcessEnv,
  applied: readonly string[],
): Promise<string[]> {
  const given = Object.entries(plainVariablesOf(env)).filter(([name]) => !applied.includes(name))
  if (given.length === 0) return []
  const inUse = await askSupervisor(folder, { action: 'variables' })
  return given
    .filter(([name, value]) => value !== inUse[name])
    .map(([name]) => {
      const command = name === 'RINGHOLD_CACHES' ? '`ringhold restart`' : 'a new `ringhold up`'
      return `${name} was ignored, because this command keeps the fleet's value; to change it, set it for ${command}`
    })
}
