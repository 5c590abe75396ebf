/** Explains the commands that the nodes have refused or denied, for `doctor` and the console. */
import { queueAdvice, queueNames } from '@ringhold/cache-node/internal/settings'
import { messageBytesMax } from '@ringhold/sdk/internal/protocol'
import type { NodeStats } from '../fleet/node-api.ts'
import { bytesText, countText, plural } from '../output/format.ts'
import { printable } from '../output/terminal.ts'
import { type Finding, notice } from './finding.ts'
import { type RefusedCommand, refusedCommandsOf } from './refused-commands.ts'

export interface Refusal extends RefusedCommand {
  readonly reason: string
}

/** The refusals of one kind since the nodes started, most frequent first. */
export interface RefusalList {
  readonly code: keyof typeof adviceByCode
  readonly nodes: readonly string[]
  readonly refusals: readonly Refusal[]
  /** What to do about any of them. */
  readonly advice: string
}

type Counts = Pick<NodeStats, 'refusedCommands' | 'deniedCommands'>

/** The name under which nodes count the scripts that exceeded a limit, among the refused commands. */
const scriptLimit = 'script:limit'

const adviceByCode = {
  'commands-refused':
    'A library may hide these errors, and then fail to cache, invalidate or limit. To find the client, search the logs of the nodes for "refused a Redis command".',
  'commands-denied':
    'A library may hide these errors, and then fail to cache or invalidate. To find the access token, search the logs of the nodes for "RINGHOLD_FORBIDDEN". If it needs the permission, add that in the file RINGHOLD_TOKENS.',
  'script-limit': `To find the client, search the logs of the nodes for "${scriptLimit}".`,
}

const deniedReason = 'A valid access token lacked the permission.'
const watchReason =
  'WATCH and its transaction must use one key, or keys with one hash tag in one of the Redis databases 16 to 31.'

/** The reasons for the names that are not those of a command. Each is clear without its name beside it. */
const reasons = new Map([
  ['other', 'The name "other" counts commands that the nodes do not know.'],
  ['sentinel', 'Ringhold needs no Sentinel, so connect the client as to a single Redis server.'],
  ['script:keys', 'A script may access only one key, which must be passed in KEYS.'],
  [
    'script:hash-tag',
    'To allow scripts on keys with one hash tag, move the application to one of the Redis databases 16 to 31, for example with /16 at the end of its Redis URL.',
  ],
  ['script:command', 'A script has called a command that is unknown, or not allowed in scripts.'],
  ['script:off', 'Scripts are turned off by RINGHOLD_SCRIPTS, or the node cannot load Lua.'],
  [scriptLimit, 'The error reply names the limit; make the script smaller or let it do less work.'],
  ['watch:keys', watchReason],
  ['watch:exec', watchReason],
  ['msetnx:keys', 'MSETNX takes only one key, so send SET with NX for each key.'],
  ['multi:subscribe', 'A subscription cannot change inside MULTI.'],
  [
    'publish:size',
    `publish:size counts messages that exceed the fixed limit of ${bytesText(messageBytesMax)}. Store such a value under a key, and publish the key.`,
  ],
])

/** Returns the kinds of refusal that have occurred. `stats` has each node's statistics by its name. */
export function refusalListsOf(stats: ReadonlyMap<string, Counts>): RefusalList[] {
  const codes = Object.keys(adviceByCode) as RefusalList['code'][]
  return codes.flatMap((code) => {
    const nodes = [...stats].filter(([, each]) => refusalsOf(code, [each]).length > 0).map(([name]) => name)
    if (nodes.length === 0) return []
    return { code, nodes, refusals: refusalsOf(code, [...stats.values()]), advice: adviceByCode[code] }
  })
}

/** Returns one notice for each kind of refusal. Its advice begins with the reasons. */
export function refusalFindings(stats: ReadonlyMap<string, Counts>): Finding[] {
  return refusalListsOf(stats).map((list) => {
    const sentences = [...new Set(list.refusals.map(({ reason }) => reason)), list.advice]
    return notice(list.code, list.nodes, textOf(list), sentences.join(' '))
  })
}

function refusalsOf(code: RefusalList['code'], nodes: readonly Counts[]): Refusal[] {
  if (code === 'commands-denied') {
    const denials = refusedCommandsOf(nodes.map(({ deniedCommands }) => ({ refusedCommands: deniedCommands })))
    return denials.map((denial) => ({ ...denial, reason: deniedReason }))
  }
  return refusedCommandsOf(nodes)
    .filter(({ command }) => (command === scriptLimit) === (code === 'script-limit'))
    .map((refused) => ({ ...refused, reason: reasonOf(refused.command) }))
}

function reasonOf(command: string): string {
  if (queueNames.has(command)) return queueAdvice
  if (command.startsWith('lua:')) return "A script has used a library or function that Ringhold's Lua does not have."
  return reasons.get(command) ?? `Ringhold does not support ${printable(command.replace(/[|:]/g, ' ').toUpperCase())}.`
}

function textOf({ code, refusals }: RefusalList): string {
  if (code === 'script-limit')
    return `${plural(refusals[0]?.count ?? 0, 'call')} of Lua scripts exceeded a limit since the nodes started`
  const counts = refusals.map(({ command, count }) => `${printable(command)} (${countText(count)})`).join(', ')
  return code === 'commands-denied'
    ? `valid access tokens were denied commands since the nodes started: ${counts}`
    : `unsupported Redis commands or scripts were refused since the nodes started: ${counts}`
}
