/** Explains why the console has no snapshot of its fleet, and what the user can do about it. */
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { RingholdError } from '@ringhold/sdk/internal/protocol'
import { errorCodeOf } from '../exit-code.ts'
import { ownCommand } from '../fleet/own-command.ts'
import { home } from '../home.ts'
import { shellSyntax } from '../local-fleet/shell-syntax.ts'
import type { NodeRecord } from '../local-fleet/state-folder.ts'
import { messageOf } from '../output/advice.ts'

/** A node of a local fleet, as its supervisor sees it. */
export type LocalNode = Pick<NodeRecord, 'name' | 'phase'>

export interface Loss {
  /** One short sentence for the headline. */
  readonly text: string
  /** The next step. */
  readonly advice: string
  /** What the console has tried, for a failure that may have many causes. */
  readonly detail?: string
  /** Whether the nodes require a valid access token. */
  readonly wantsToken?: boolean
  /** Whether no node of a local fleet has a process, so that all entries are gone. */
  readonly areAllDown?: boolean
}

/** Describes the error of a poll. `processes` is empty unless the fleet is local. */
export function lossOf(error: Error, hasToken: boolean, processes: readonly LocalNode[]): Loss {
  if (errorCodeOf(error) === 'RINGHOLD_UNAUTHORIZED') {
    const text = hasToken ? 'The nodes refuse the access token.' : 'This fleet requires an access token.'
    return { text, advice: "Enter an access token that is listed in the nodes' token file.", wantsToken: true }
  }
  const [first] = processes
  if (first === undefined) {
    const advice = 'Check that the nodes are running, and that the console can reach them. It keeps trying.'
    const detail = messageOf(error).replace(`run: ${ownCommand()}`, () => `run: ${commandForAnyFolder()}`)
    return { text: 'No node responds.', advice, detail }
  }
  if (processes.every(({ phase }) => phase !== 'running' && phase !== 'frozen')) {
    const advice = `The entries in their memory are gone. Start a node here, or run: ${localCommand()} start ${first.name}`
    return { text: 'All nodes are down.', advice, areAllDown: true }
  }
  return {
    text: 'No node responds.',
    advice: 'The nodes may be starting, frozen or short of CPU. The console keeps trying.',
    // The error would advise starting a local fleet, but this one is running.
    detail: ((error as RingholdError).facts?.detail ?? error.message).replace(/\. To start a local fleet.*/, ''),
  }
}

/** Returns the command with which another terminal reaches this local fleet. */
function localCommand(): string {
  const folder = process.env.RINGHOLD_STATE_DIR
  const { assign, quote } = shellSyntax()
  const command = commandForAnyFolder()
  return folder ? `${assign('RINGHOLD_STATE_DIR', quote(resolve(folder)))} ${command}` : command
}

/** Returns a command for this CLI. The page's reader may be in any folder, where npx would not find the CLI. */
function commandForAnyFolder(): string {
  if (ownCommand() === 'ringhold') return 'ringhold'
  return `node ${shellSyntax().quote(fileURLToPath(new URL('bin/ringhold.js', home)))}`
}
