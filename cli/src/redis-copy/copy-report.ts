/** Words the result of an import or an export, and decides its exit code. */
import { exitCodes } from '../exit-code.ts'
import { bytesText, countText, plural, secondsText } from '../output/format.ts'
import type { Report } from '../output/report.ts'
import { printable } from '../output/terminal.ts'
import type { CopyJob, CopyResult } from './copy-run.ts'
import type { LeftOutKeys } from './tally.ts'

type Direction = CopyJob['direction']

/** The entries that an export leaves out. An entry that `isData` is missing from Redis, and is not just disposable. */
const omissions: Readonly<Record<string, { one: string; many: string; isData?: true }>> = {
  stale: { one: 'stale value', many: 'stale values' },
  'cached-miss': { one: 'cached miss', many: 'cached misses' },
  lock: { one: 'lock', many: 'locks' },
  limiter: { one: 'limiter', many: 'limiters' },
  'shortened-key': {
    one: 'key whose long name is not stored',
    many: 'keys whose long names are not stored',
    isData: true,
  },
  'type-tags': { one: 'value with type tags', many: 'values with type tags', isData: true },
  group: { one: 'group in a cache that does not group', many: 'groups in a cache that does not group', isData: true },
}

const emptySourceWarning = 'the source has no keys to copy. Check the URL and its database, --cache and --prefix.'

export function copyReportOf(direction: Direction, copied: CopyResult): Report {
  const result = copied.keys === 0 ? { ...copied, warnings: [...copied.warnings, emptySourceWarning] } : copied
  const problems = problemsOf(direction, result)
  const note = [...result.warnings.map((warning) => `warning: ${warning}`), ...problems].join('\n')
  return {
    document: result,
    text: [headlineOf(direction, result), ...detailsOf(direction, result)].join('\n'),
    ...(note !== '' && { note }),
    ...(problems.length > 0 && { exitCode: exitCodes.failure }),
  }
}

function headlineOf(direction: Direction, { redis, cache, dryRun, copied, keys, ms }: CopyResult): string {
  const [from, to] = direction === 'import' ? [redis, `cache "${cache}"`] : [`cache "${cache}"`, redis]
  const what = `${countText(copied)} of ${plural(keys, 'key')} from ${from} into ${to}`
  if (dryRun) return `Would ${direction} ${what}. Nothing was written.`
  return `${direction === 'import' ? 'Imported' : 'Exported'} ${what} in ${secondsText(ms)}.`
}

function detailsOf(direction: Direction, result: CopyResult): string[] {
  const { types, copied, bytes, identical, kept, gone, leftOut, memory, tagged } = result
  const target = direction === 'import' ? 'The cache' : 'Redis'
  const counts = [
    types.string > 0 && plural(types.string, 'string'),
    types.hash > 0 && plural(types.hash, 'hash', 'hashes'),
    types.set > 0 && plural(types.set, 'set'),
    types.zset > 0 && plural(types.zset, 'sorted set'),
  ]
  const lines = [
    copied > 0 && `Types: ${counts.filter(Boolean).join(', ')} (${bytesText(bytes)}).`,
    identical > 0 && `${target} already had ${plural(identical, 'key')} with the same value.`,
    kept > 0 &&
      `${target} already had ${plural(kept, 'key')} with another value, which ${kept === 1 ? 'was' : 'were'} kept.`,
    kept > 0 && `To replace the keys of an earlier ${direction}, empty the target first.`,
    gone > 0 && `${plural(gone, 'key')} expired or ${gone === 1 ? 'was' : 'were'} deleted meanwhile.`,
    ...leftOut.map((keys) => leftOutLine(direction, keys)),
    tagged && `The tags of ${plural(tagged, 'entry', 'entries')} are lost, because Redis has no tags.`,
    memory &&
      `The keys need about ${bytesText(memory.neededBytes)} with their replicas, and the fleet has ${bytesText(memory.freeBytes)} free.`,
  ]
  return lines.filter((line) => typeof line === 'string')
}

function leftOutLine(direction: Direction, { reason, keys, prefixes }: LeftOutKeys): string {
  const names = prefixes.map((row) => `${printable(row.prefix)} (${countText(row.keys)})`)
  const others = keys - prefixes.reduce((sum, row) => sum + row.keys, 0)
  const list = names.join(', ') + (others > 0 ? ` and ${countText(others)} more` : '')
  if (direction === 'import')
    return `${plural(keys, 'key')} of type ${reason} ${keys === 1 ? 'stays' : 'stay'} in Redis: ${list}`
  const { one = reason, many = reason } = omissions[reason] ?? {}
  return `Left out ${plural(keys, one, many)}: ${list}`
}

/** Returns one line for each reason why the target lacks keys. */
function problemsOf(direction: Direction, { failures, failed, leftOut, evicted }: CopyResult): string[] {
  const lines = failures.map(({ key, code, detail }) => `key ${printable(key)}: ${code}: ${detail}`)
  if (failed > failures.length) lines.push(`and ${plural(failed - failures.length, 'more key')}`)
  if (direction === 'export' && leftOut.some(({ reason }) => omissions[reason]?.isData))
    lines.push('Redis lacks data that a Redis client could not read; see the entries that were left out.')
  const [target, cure, check] =
    direction === 'import'
      ? ['The fleet', 'Give the nodes more memory', 'a node restarted or did not respond; check `ringhold doctor`']
      : ['Redis', 'Raise its maxmemory', 'INFO does not report it; allow that command']
  if (evicted === null)
    lines.push(`${target} cannot say whether it has evicted keys, because ${check}, and run the command again.`)
  else if (evicted > 0)
    lines.push(
      `${target} evicted ${plural(evicted, 'entry', 'entries')} meanwhile, so keys may be missing. ${cure}, and run the command again.`,
    )
  return lines
}
