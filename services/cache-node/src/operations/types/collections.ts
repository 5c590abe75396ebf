/** The parts that the commands on hashes, sets and sorted sets share: their properties, limits and scans. */
import { type CollectionType, hashFieldsMax, highestLimits } from '@ringhold/sdk/internal/protocol'
import { Glob } from '../../scans/glob.ts'
import type { Arguments, Command } from '../command.ts'
import type { KeyState } from '../key-state.ts'
import { scriptWorkMax } from '../lua/limits.ts'
import { CommandError, notAnInteger, syntaxError, tooManyElements } from '../wire/errors.ts'
import type { Reply } from '../wire/reply.ts'
import type { Request } from '../wire/request.ts'
import type { Slices } from '../wire/slices.ts'
import type { StoredCollection } from './stored-collection.ts'

/** The estimated CPU cost of one glob comparison, and of parsing one byte of a pattern, in nanoseconds. */
const stepWork = 8
const patternWork = 200
/** The comparisons that fit into one operation. A scan fails beyond them, because a command cannot be split. */
const affordableSteps = scriptWorkMax / stepWork
const tooSlow = new CommandError(
  `ERR matching the pattern takes more than ${affordableSteps} steps; scan without a pattern`,
)

export const reading = { access: 'get', keys: 'first' } as const
export const writing = { access: 'set', keys: 'first' } as const
export const counting = { arity: 4, access: 'increment', keys: 'first', isCumulative: true } as const

/**
 * Returns the properties of a command that takes any number of names or options. Their number is limited on the
 * client's node, and again at the coordinator, which is the only check for the commands of a script.
 */
export function variadic(
  type: CollectionType,
  arity: number,
  apply: NonNullable<Command['apply']>,
): Pick<Command, 'arity' | 'isVariadic' | 'check' | 'apply'> {
  const check = ({ request: { count } }: Arguments): void => {
    if (count - 2 > hashFieldsMax) throw tooManyElements(type, `the command has ${count - 2}`, false)
  }
  return {
    arity,
    isVariadic: true,
    check,
    apply: (key, call) => {
      check(call)
      return apply(key, call)
    },
  }
}

/** Returns a reply that may repeat elements, or throws if it is larger than any value. */
export function limited(reply: Slices, advice: string): Slices {
  const bytes = reply.contentBytes
  if (bytes <= highestLimits.valueBytesMax) return reply
  throw new CommandError(
    `ERR RINGHOLD_VALUE_TOO_LARGE: the values have ${bytes} bytes, but the limit is ${highestLimits.valueBytesMax}; ${advice}`,
  )
}

/** Returns the optional count of `SPOP`, `ZPOPMIN` or `ZPOPMAX`, or throws Redis' error. */
export function popCountOf(request: Request): number | undefined {
  if (request.count > 3) throw syntaxError()
  if (request.count === 2) return undefined
  const count = request.integer(2) ?? -1n
  if (count < 0n) throw new CommandError('ERR value is out of range, must be positive')
  return Number(count)
}

/**
 * Returns the `apply` function of `HSCAN`, `SSCAN` or `ZSCAN`. It returns all matching elements at once, as Redis does
 * for a small collection, because paging would reread the whole value. `namesOption` asks for only the names.
 */
export function scanOf<Collection extends StoredCollection>(
  read: (key: KeyState) => Collection,
  list: (collection: Collection, matches: (name: Uint8Array) => boolean, key: KeyState, isNamesOnly: boolean) => Reply,
  namesOption?: string,
): NonNullable<Command['apply']> {
  return (key, { request }) => {
    cursorOf(request.text(2))
    const collection = read(key)
    if (collection.size > 0) key.work += patternWork * request.count
    // Like Redis, report invalid options only if the key exists.
    const options = collection.size === 0 ? undefined : scanOptionsOf(request, namesOption)
    const glob = options && globOf(key, request, options.patternAt)
    const page = list(
      collection,
      (name) => glob?.matches(name, affordableSteps) ?? true,
      key,
      options?.isNamesOnly === true,
    )
    const steps = glob?.steps ?? 0
    key.work += stepWork * steps
    if (steps > affordableSteps) throw tooSlow
    return ['0', page]
  }
}

/** Parses the cursor of a scan, or throws Redis' error. */
export function cursorOf(text: string): number {
  const cursor = /^[+-]?\d+$/.test(text) ? BigInt(text) : undefined
  if (cursor === undefined || cursor >= 2n ** 64n || cursor <= -(2n ** 64n))
    throw new CommandError('ERR invalid cursor')
  return Number(BigInt.asUintN(64, cursor))
}

/** Validates the options of a scan. `patternAt` is the index of its pattern, or 0. */
export function scanOptionsOf(request: Request, namesOption?: string): { patternAt: number; isNamesOnly: boolean } {
  const options = { patternAt: 0, isNamesOnly: false }
  for (let index = 3; index < request.count; index++) {
    if (namesOption !== undefined && request.is(index, namesOption)) options.isNamesOnly = true
    else if (index + 1 === request.count) throw syntaxError()
    else if (request.is(index, 'match')) options.patternAt = ++index
    else {
      const count = request.is(index, 'count') ? request.integer(++index) : 0n
      if (count === undefined) throw notAnInteger()
      if (count < 1n) throw syntaxError()
    }
  }
  return options
}

function globOf(key: KeyState, request: Request, patternAt: number): Glob | undefined {
  if (patternAt === 0) return undefined
  const bytes = request.lengthOf(patternAt)
  // Each byte may start a class, for which parsing fills a table of 256 entries.
  if (256 * bytes > affordableSteps) throw tooSlow
  key.work += patternWork * bytes
  const parsing = Glob.parse(request.view(patternAt), highestLimits.valueBytesMax)
  for (;;) {
    const { done, value } = parsing.next()
    if (done) return value
  }
}
