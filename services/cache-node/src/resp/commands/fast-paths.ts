/** Runs the simplest commands on strings as Ringhold's own get, set and delete, which cost less than an operation. */
import { type ExpiryUnit, expiryUnits, positiveTtlMs } from '../../operations/types/expiry.ts'
import { ttlMsOfOptions, wordsOf } from '../../operations/types/strings.ts'
import { contentTypeOf } from '../../operations/types/values.ts'
import type { Key } from '../execution/key.ts'
import { type KeyStep, PlainWrite, Read } from '../execution/key-steps.ts'
import type { Call, RedisCommand } from './command.ts'

type FastPath = NonNullable<RedisCommand['plain']>

const read: FastPath = (_, key) => new Read(key)
const remove: FastPath = (_, key) => new PlainWrite(key.command('delete'))

/** The `plain` function of each command that has one, by the command's name. */
export const fastPaths: Readonly<Record<string, FastPath>> = {
  get: read,
  mget: read,
  getex: ({ request }, key) => (request.count === 2 ? new Read(key) : undefined),
  set: plainSet,
  setex: timedSet(expiryUnits.ex),
  psetex: timedSet(expiryUnits.px),
  mset: ({ request }, key, keyAt) => store(key, request.borrow(keyAt + 1), undefined),
  del: remove,
  unlink: remove,
}

function timedSet(unit: ExpiryUnit): FastPath {
  return (call, key) => store(key, call.request.borrow(3), positiveTtlMs(call, 2, unit, Date.now()))
}

/**
 * The fast path of `SET`: returns an unconditional write, or undefined for a condition, `GET`, `KEEPTTL` or a past
 * expiry.
 */
function plainSet(call: Call, key: Key): KeyStep | undefined {
  const { request } = call
  if (request.count === 3) return store(key, request.borrow(2), undefined)
  const words = wordsOf(request, 'set')
  if (words.condition !== undefined || words.returnsOld || words.ttl === 'keepttl') return undefined
  const ttlMs = ttlMsOfOptions(call, words, Date.now())
  return ttlMs !== undefined && ttlMs <= 0 ? undefined : store(key, request.borrow(2), ttlMs)
}

function store(key: Key, value: Uint8Array, ttlMs: number | undefined): KeyStep {
  const command = key.command('set')
  command.value = value
  command.contentType = contentTypeOf(value)
  command.ttlMs = ttlMs
  return new PlainWrite(command)
}
