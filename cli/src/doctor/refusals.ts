/** Explains the commands that the nodes have refused or denied. */
import { queueAdvice, queueNames } from '@ringhold/cache-node/internal/settings'
import { messageBytesMax } from '@ringhold/sdk/internal/protocol'
import type { NodeStats } from '../fleet/node-api.ts'
import { bytesText, countText, plural } from '../output/format.ts'
import { printable } from '../output/terminal.ts'
import { type Finding, notice } from './finding.ts'
import { refusedCommandsOf } from './refused-commands.ts'

/** The name under which nodes count the scripts that exceeded a limit, among the refused commands. */
const scriptLimit = 'script:limit'

export function refusals(stats: ReadonlyMap<string, NodeStats>): Finding[] {
  const unsupportedOf = (nodes: NodeStats[]) =>
    refusedCommandsOf(nodes).filter(({ command }) => command !== scriptLimit)
  const refusing = [...stats].filter(([, each]) => unsupportedOf([each]).length > 0)
  if (refusing.length === 0) return []
  const counts = unsupportedOf([...stats.values()]).map(
    ({ command, count }) => `${printable(command)} (${countText(count)})`,
  )
  const text = `unsupported Redis commands or scripts were refused since the nodes started: ${counts.join(', ')}`
  const advice =
    'A library may hide these errors, and then fail to cache, invalidate or limit. To find the client, search the logs of the nodes for "refused a Redis command".'
  const hasQueues = unsupportedOf([...stats.values()]).some(({ command }) => queueNames.has(command))
  const queues = hasQueues ? `${queueAdvice} ` : ''
  const needsGroups = refusing.some(([, each]) => each.refusedCommands?.['script:hash-tag'])
  const remedy = needsGroups
    ? ' To allow scripts on keys with one hash tag, move the application to one of the Redis databases 16 to 31, for example with /16 at the end of its Redis URL.'
    : ''
  const watching = refusing.some(
    ([, { refusedCommands: counted }]) => counted?.['watch:keys'] || counted?.['watch:exec'],
  )
    ? ' WATCH and its transaction must use one key, or keys with one hash tag in one of the Redis databases 16 to 31.'
    : ''
  const publishing = refusing.some(([, each]) => each.refusedCommands?.['publish:size'])
    ? ` publish:size counts messages that exceed the fixed limit of ${bytesText(messageBytesMax)}. Store such a value under a key, and publish the key.`
    : ''
  return [notice('commands-refused', namesOf(refusing), text, queues + advice + remedy + watching + publishing)]
}

/** Denials stay a notice with `--strict`, because an application's tests may provoke them on purpose. */
export function denials(stats: ReadonlyMap<string, NodeStats>): Finding[] {
  const denying = [...stats].filter(([, { deniedCommands = {} }]) => Object.keys(deniedCommands).length > 0)
  if (denying.length === 0) return []
  const counts = refusedCommandsOf(denying.map(([, { deniedCommands = {} }]) => ({ refusedCommands: deniedCommands })))
  const list = counts.map(({ command, count }) => `${printable(command)} (${countText(count)})`).join(', ')
  const text = `valid access tokens were denied commands since the nodes started: ${list}`
  const advice =
    'A library may hide these errors, and then fail to cache or invalidate. To find the access token, search the logs of the nodes for "RINGHOLD_FORBIDDEN". If it needs the permission, add that in the file RINGHOLD_TOKENS.'
  return [notice('commands-denied', namesOf(denying), text, advice)]
}

export function scriptLimits(stats: ReadonlyMap<string, NodeStats>): Finding[] {
  const counts = [...stats].map(([name, { refusedCommands }]) => [name, refusedCommands?.[scriptLimit] ?? 0] as const)
  const total = counts.reduce((sum, [, count]) => sum + count, 0)
  if (total === 0) return []
  const text = `${plural(total, 'call')} of Lua scripts exceeded a limit since the nodes started`
  const advice = `The error reply names the limit; make the script smaller or let it do less work. To find the client, search the logs of the nodes for "${scriptLimit}".`
  return [notice('script-limit', namesOf(counts.filter(([, count]) => count > 0)), text, advice)]
}

function namesOf(entries: readonly (readonly [string, unknown])[]): string[] {
  return entries.map(([name]) => name)
}
