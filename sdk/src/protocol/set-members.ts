/**
 * Converts between a stored set or sorted set and its members, for every interface but the Redis port. A set is a `Set`
 * of strings, and a sorted set is a `Map` from strings to scores. For binary members, see element-names.ts.
 */
import { type CollectionType, countElements, hashItemEnd, hashItemHeadBytes } from './collection-format.ts'
import { bufferOf, nameBytesOf, nameOf, quoted } from './element-names.ts'
import { RingholdError } from './errors.ts'
import { hashFieldsMax } from './limits.ts'

export type Members = Set<string> | Map<string, number>

/** A member of a plain set has the score 0. */
interface Member {
  readonly bytes: Buffer
  readonly score: number
}

/** Returns the members in their stored order, or undefined if the bytes are not a valid value of the type. */
export function readMembers(type: CollectionType, value: Uint8Array): Members | undefined {
  const count = countElements(type, value)
  if (count === undefined) return undefined
  const stored = bufferOf(value)
  const scores = new Map<string, number>()
  let previous: Member | undefined
  for (let at = 0; at < stored.length;) {
    const from = at + hashItemHeadBytes
    const to = hashItemEnd(stored, at)
    const member = { bytes: stored.subarray(from, to), score: type.name === 'set' ? 0 : stored.readDoubleLE(to) }
    if (Number.isNaN(member.score) || (previous !== undefined && compare(previous, member) > 0)) return undefined
    scores.set(nameOf(stored, from, to), member.score)
    previous = member
    at = to + type.tailBytes
  }
  if (scores.size < count) return undefined
  return type.name === 'set' ? new Set(scores.keys()) : scores
}

/** Returns the members as the text of a JSON array. JSON has no infinite numbers, so they become "inf" and "-inf". */
export function membersJsonOf(members: Members): string {
  if (members instanceof Set) return JSON.stringify([...members])
  const jsonOf = (score: number) => (Number.isFinite(score) ? score : score > 0 ? 'inf' : '-inf')
  return JSON.stringify(Array.from(members, ([member, score]) => ({ member, score: jsonOf(score) })))
}

/** Encodes a `Set` as a Redis set, or a `Map` as a sorted set. Throws RINGHOLD_BAD_VALUE for any other value. */
export function storedMembersOf(type: CollectionType, value: unknown): Uint8Array {
  const isSet = type.name === 'set'
  const className = isSet ? 'Set' : 'Map'
  const isRight = Object.prototype.toString.call(value) === `[object ${className}]`
  const given = isRight ? [...(value as Map<unknown, unknown>).entries()] : []
  if (given.length === 0 || given.length > hashFieldsMax) {
    const rule = `a ${type.noun} must be a ${className} with 1 to ${hashFieldsMax} members`
    throw bad(`${rule}; to remove all members, delete the key`)
  }
  return storedMemberListOf(
    type,
    given.map(([name, score]) => memberOf(name, isSet ? 0 : score)),
  )
}

/** Encodes distinct members, which it sorts in place. */
export function storedMemberListOf(type: CollectionType, members: Member[]): Uint8Array {
  members.sort(compare)
  const stored = Buffer.alloc(
    members.reduce((sum, { bytes }) => sum + hashItemHeadBytes + bytes.length + type.tailBytes, 0),
  )
  let at = 0
  for (const { bytes, score } of members) {
    at = stored.writeUInt32LE(bytes.length, at)
    at += bytes.copy(stored, at)
    if (type.name === 'zset') at = stored.writeDoubleLE(score, at)
  }
  return stored
}

function memberOf(name: unknown, score: unknown): Member {
  if (typeof name !== 'string') throw bad(`a member must be a string, but one has the type ${typeof name}`)
  if (typeof score !== 'number' || Number.isNaN(score)) throw bad(`the score of ${quoted(name)} must be a number`)
  return { bytes: nameBytesOf(name, 'member'), score }
}

function compare(one: Member, other: Member): number {
  return one.score === other.score ? Buffer.compare(one.bytes, other.bytes) : one.score - other.score
}

function bad(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_VALUE', { detail, advice: 'Correct the members.' })
}
