/** The commands that delete and rename keys, check for them, and read or change their TTL. */
import { collectionTypeOf } from '@ringhold/sdk/internal/protocol'
import type { Command } from '../command.ts'
import type { KeyState } from '../key-state.ts'
import { status } from '../wire/reply.ts'
import { Expire, type ExpiryUnit, expireUnits, expiryUnits } from './expiry.ts'

const removal = {
  arity: -2,
  access: 'delete',
  keys: 'all',
  summary: 'Deletes keys.',
  apply: remove,
} as const
const lookup = { arity: -2, access: 'get', keys: 'all', apply: (key: KeyState) => (key.read() ? 1 : 0) } as const

export const keyCommands: readonly Command[] = [
  { name: 'del', ...removal },
  { name: 'unlink', ...removal },
  { name: 'exists', ...lookup, summary: 'Counts the keys that exist.' },
  { name: 'touch', ...lookup, summary: 'Counts the keys that exist, and marks them as used.' },
  {
    name: 'type',
    arity: 2,
    isPeek: true,
    access: 'get',
    keys: 'first',
    summary: 'Returns "string", "hash", "set" or "zset" if the key exists, and "none" otherwise.',
    apply: (key) => status(key.read() === undefined ? 'none' : (collectionTypeOf(key.contentType)?.name ?? 'string')),
  },
  {
    name: 'rename',
    arity: 3,
    access: 'take',
    keys: 'all',
    summary: 'Copies an entry to another key, and then deletes it.',
  },
  ...[...expireUnits].map(([name, unit]) => expireCommand(name, unit)),
  {
    name: 'persist',
    arity: 2,
    access: 'touch',
    keys: 'first',
    summary: 'Removes the TTL of a key.',
    apply: (key) => {
      const hasTtl = key.ttlMs !== undefined
      if (hasTtl || key.hasDefaultTtl) key.expire(undefined)
      return hasTtl ? 1 : 0
    },
  },
  ttlCommand('ttl', expiryUnits.ex),
  ttlCommand('pttl', expiryUnits.px),
  ttlCommand('expiretime', expiryUnits.exat),
  ttlCommand('pexpiretime', expiryUnits.pxat),
]

function remove(key: KeyState): number {
  const count = key.entry === undefined ? 0 : 1
  key.delete()
  return count
}

function expireCommand(name: string, unit: ExpiryUnit): Command {
  const apply: Command['apply'] = (key, call) => {
    const expire = new Expire(call, unit, key.wallMs)
    if (key.entry === undefined) return 0
    if (expire.isStoppedByDefaultTtl(key)) key.notice('keptDefaultTtls')
    if (!expire.allows(key)) return 0
    key.expire(expire.ttlMs)
    return 1
  }
  return { name, arity: -3, access: 'touch', keys: 'first', summary: `Sets ${describe(unit)}.`, apply }
}

function ttlCommand(name: string, unit: ExpiryUnit): Command {
  const apply: Command['apply'] = (key) => {
    if (key.read() === undefined) return -2
    const { ttlMs, wallMs } = key
    return ttlMs === undefined ? -1 : Math.round((ttlMs + (unit.isAbsolute ? wallMs : 0)) / Number(unit.ms))
  }
  return { name, arity: 2, access: 'get', keys: 'first', summary: `Returns ${describe(unit)}.`, apply }
}

function describe({ isAbsolute, ms }: ExpiryUnit): string {
  return `the ${isAbsolute ? 'Unix time of the expiry' : 'TTL'} of a key in ${ms === 1n ? 'milliseconds' : 'seconds'}`
}
