/** Finds the node variables that a user has set in vain for a command of the local fleet. */
import { isNodeVariable } from '@ringhold/cache-node/internal/settings'
import { askSupervisor } from './control-client.ts'
import { plainVariablesOf, sharedVariables } from './node-process.ts'
import type { StateFolder } from './state-folder.ts'

const isLocal = 'a local fleet listens only on 127.0.0.1; to serve other addresses, run `ringhold-node`'
const isOneMachine = 'all local nodes count as one machine and one zone'

/** Why each of a node's other variables is not passed on to the local nodes. */
const unusedVariables: Readonly<Record<string, string>> = {
  RINGHOLD_NAME: 'local nodes are named node-1, node-2 and so on',
  RINGHOLD_HOST: isLocal,
  RINGHOLD_URL: isLocal,
  RINGHOLD_PEER_URL: isLocal,
  RINGHOLD_ADVERTISE_SUBNET: isLocal,
  RINGHOLD_PORT: 'each local node needs its own port; use `ringhold up --port`',
  RINGHOLD_PEER_PORT: 'each local node needs its own port; use `ringhold up --peer-port`',
  RINGHOLD_RESP_PORT: 'each local node needs its own port; use `ringhold up --resp-port`',
  RINGHOLD_SEEDS: 'local nodes join only each other; to join another fleet, run `ringhold-node`',
  RINGHOLD_MACHINE: isOneMachine,
  RINGHOLD_ZONE: isOneMachine,
  RINGHOLD_WEIGHT: 'all local nodes have the same weight',
}

/** Returns a warning for each variable that no local node gets. `servesConsole` says whether `up` runs its console. */
export function unusedVariableWarnings(env: NodeJS.ProcessEnv, servesConsole = false): string[] {
  const reasonOf = (name: string): string | undefined => {
    if (name === 'RINGHOLD_CONSOLE_URL' && servesConsole) return 'the fleet has its own console; add --no-console'
    if (name === 'RINGHOLD_FLEET' || sharedVariables.includes(name)) return undefined
    return unusedVariables[name] ?? 'it is unknown; `ringhold-node --help` lists the variables'
  }
  return Object.entries(env).flatMap(([name, value]) => {
    const reason = value && isNodeVariable(name, value) ? reasonOf(name) : undefined
    return reason === undefined ? [] : `${name} was ignored, because ${reason}`
  })
}

/**
 * Returns a warning for each variable that no local node gets, and for each whose value differs from the fleet's, except
 * those that the command applies.
 */
export async function ignoredVariableWarnings(
  folder: StateFolder,
  env: NodeJS.ProcessEnv,
  applied: readonly string[],
): Promise<string[]> {
  const given = Object.entries(plainVariablesOf(env)).filter(([name]) => !applied.includes(name))
  const unused = unusedVariableWarnings(env)
  if (given.length === 0) return unused
  const inUse = await askSupervisor(folder, { action: 'variables' })
  return given
    .filter(([name, value]) => value !== inUse[name])
    .map(([name]) => {
      const command = name === 'RINGHOLD_CACHES' ? '`ringhold restart`' : 'a new `ringhold up`'
      return `${name} was ignored, because this command keeps the fleet's value; to change it, set it for ${command}`
    })
    .concat(unused)
}
