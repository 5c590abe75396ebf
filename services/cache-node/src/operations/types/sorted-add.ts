/** `ZADD` and `ZINCRBY`. */
import { collectionTypes, hashFieldsMax } from '@ringhold/sdk/internal/protocol'
import type { Arguments } from '../command.ts'
import type { KeyState } from '../key-state.ts'
import { parseScore } from '../wire/double.ts'
import { CommandError, syntaxError, tooManyElements } from '../wire/errors.ts'
import { Double, type Reply } from '../wire/reply.ts'
import type { Request } from '../wire/request.ts'
import { longDoubleChars } from './long-double.ts'
import type { NamedMember } from './member-order.ts'
import { StoredMembers } from './stored-members.ts'

const type = collectionTypes.zset
const optionNames = ['nx', 'xx', 'gt', 'lt', 'ch', 'incr'] as const
/** The estimated CPU cost of parsing a score, and of each of its characters, in nanoseconds. */
const scoreWork = 300
const characterWork = 8

type Options = Record<(typeof optionNames)[number], boolean>

/** Throws if a `ZADD` has more arguments than the largest sorted set and all options need. */
export function checkAdditions({ request: { count } }: Arguments): void {
  if (count - 2 > 2 * hashFieldsMax + optionNames.length)
    throw tooManyElements(type, `the command has ${Math.floor(count / 2) - 1}`)
}

/** Runs `ZADD`, or `ZINCRBY`, which is `ZADD` with the option `INCR`. */
export function addScores(key: KeyState, call: Arguments): Reply {
  const { request } = call
  checkAdditions(call)
  const options = { nx: false, xx: false, gt: false, lt: false, ch: false, incr: call.command.name === 'zincrby' }
  const first = readOptions(request, options)
  const given: number[] = []
  for (let index = first; index < request.count; index += 2) given.push(scoreOf(key, request, index))

  const set = new StoredMembers(key, type)
  const { count, named, indexes, offsets } = set.find(request, 2, first + 1)
  const before: (number | undefined)[] = []
  for (let member = 0; member < count; member++)
    before.push(offsets[member] === -1 ? undefined : set.scoreAt(offsets[member] as number))
  // A command may name a member several times, and each pair sees the result of the earlier ones.
  const after = [...before]
  let counted = 0
  let result: number | undefined
  for (const [nth, score] of given.entries()) {
    const member = named[nth] as number
    const current = after[member]
    result = resultOf(current, score, options)
    if (result === undefined || result === current) continue
    after[member] = result
    if (current === undefined || options.ch) counted++
  }

  const added: NamedMember[] = []
  const replaced: number[] = []
  for (const [member, score] of after.entries()) {
    if (score === undefined || score === before[member]) continue
    const index = indexes[member] as number
    added.push({ from: request.from(index), to: request.to(index), score })
    if (before[member] !== undefined) replaced.push(set.rankAt(offsets[member] as number))
  }
  set.add(request, added, replaced, options.incr ? 'update' : 'overwrite')
  if (!options.incr) return counted
  return result === undefined ? null : new Double(result)
}

/** Sets the options that a request has, and returns the index of its first score. Throws Redis' error. */
function readOptions(request: Request, options: Options): number {
  let first = 2
  for (; first < request.count; first++) {
    const name = optionNames.find((each) => request.is(first, each))
    if (name === undefined) break
    options[name] = true
  }
  const { nx, xx, gt, lt, incr } = options
  const left = request.count - first
  if (left === 0 || left % 2 === 1) throw syntaxError()
  if (nx && xx) throw new CommandError('ERR XX and NX options at the same time are not compatible')
  if ((gt && lt) || (nx && (gt || lt)))
    throw new CommandError('ERR GT, LT, and/or NX options at the same time are not compatible')
  if (incr && left > 2) throw new CommandError('ERR INCR option supports a single increment-element pair')
  return first
}

function scoreOf(key: KeyState, request: Request, index: number): number {
  const text = request.text(index, longDoubleChars)
  key.work += scoreWork + characterWork * text.length
  const score = text.length < longDoubleChars ? parseScore(text) : Number.NaN
  if (Number.isNaN(score)) throw new CommandError('ERR value is not a valid float')
  return score
}

/** Returns the new score of a member, or undefined if an option prevents the change. */
function resultOf(current: number | undefined, given: number, { nx, xx, gt, lt, incr }: Options): number | undefined {
  if (current === undefined) return xx ? undefined : given
  if (nx) return undefined
  const score = incr ? current + given : given
  if (Number.isNaN(score)) throw new CommandError('ERR resulting score is not a number (NaN)')
  return (gt && score <= current) || (lt && score >= current) ? undefined : score
}
