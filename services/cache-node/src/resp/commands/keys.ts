/** The commands that delete keys, check for them, and read or change their TTL. */
import type { Key } from '../execution/key.ts'
import { hitOf, type Script, Updating } from '../execution/steps.ts'
import { status } from '../wire/reply.ts'
import type { Call, Command } from './command.ts'
import { eachKey } from './each-key.ts'
import { Expire, type ExpiryUnit, expireUnits, expiryUnits } from './expiry.ts'

const [stringType, noType] = [status('string'), status('none')]
const removal = { arity: -2, access: 'delete', keys: 'all', summary: 'Deletes keys.' } as const
const lookup = { arity: -2, access: 'get', keys: 'all' } as const

export const keyCommands: readonly Command[] = [
  { name: 'del', ...removal, run: (call) => eachKey(call, 'write', remove) },
  { name: 'unlink', ...removal, run: (call) => eachKey(call, 'write', remove) },
  { name: 'exists', ...lookup, summary: 'Counts the keys that exist.', run: (call) => eachKey(call, 'read', exists) },
  {
    name: 'touch',
    ...lookup,
    summary: 'Counts the keys that exist, and marks them as used.',
    run: (call) => eachKey(call, 'read', exists),
  },
  {
    name: 'type',
    arity: 2,
    access: 'get',
    keys: 'first',
    summary: 'Returns "string" if the key exists, and "none" otherwise.',
    run: (call) => eachKey(call, 'read', typeOf),
  },
  ...[...expireUnits].map(([name, unit]) => expireCommand(name, unit)),
  {
    name: 'persist',
    arity: 2,
    access: 'touch',
    keys: 'first',
    summary: 'Removes the TTL of a key.',
    run: (call) =>
      new Updating(call.key(), (entry) =>
        entry?.ttlMs === undefined ? { entry, reply: 0 } : { entry: { ...entry, ttlMs: undefined }, reply: 1 },
      ),
  },
  ttlCommand('ttl', expiryUnits.ex),
  ttlCommand('pttl', expiryUnits.px),
  ttlCommand('expiretime', expiryUnits.exat),
  ttlCommand('pexpiretime', expiryUnits.pxat),
]

function expireCommand(name: string, unit: ExpiryUnit): Command {
  const run: Command['run'] = (call) => {
    const expire = new Expire(call, unit)
    return eachKey(call, 'write', (key) => changeTtl(call, key, expire))
  }
  return { name, arity: -3, access: 'touch', keys: 'first', summary: `Sets ${describe(unit)}.`, run }
}

function ttlCommand(name: string, unit: ExpiryUnit): Command {
  const run: Command['run'] = (call) => eachKey(call, 'read', (key) => readTtl(key, unit))
  return { name, arity: 2, access: 'get', keys: 'first', summary: `Returns ${describe(unit)}.`, run }
}

function describe({ isAbsolute, ms }: ExpiryUnit): string {
  return `the ${isAbsolute ? 'Unix time of the expiry' : 'TTL'} of a key in ${ms === 1n ? 'milliseconds' : 'seconds'}`
}

function* remove(key: Key): Script {
  return (yield key.command('delete')).type === 'deleted' ? 1 : 0
}

function* exists(key: Key): Script {
  return hitOf(yield key.command('get')) === undefined ? 0 : 1
}

function* typeOf(key: Key): Script {
  return hitOf(yield key.command('get')) === undefined ? noType : stringType
}

function* readTtl(key: Key, { isAbsolute, ms }: ExpiryUnit): Script {
  const startedAt = isAbsolute ? Date.now() : 0
  const hit = hitOf(yield key.command('get'))
  if (hit?.ttlMs === undefined) return hit === undefined ? -2 : -1
  return Math.round((startedAt + hit.ttlMs) / Number(ms))
}

function* changeTtl(call: Call, key: Key, expire: Expire): Script {
  if (call.folds?.get(1)?.isApplied) return 1
  if (expire.isConditional) {
    return (entry) => {
      if (entry === undefined || !expire.allows(entry.ttlMs)) return { entry, reply: 0 }
      const ttlMs = expire.expiry.ttlMs()
      return { entry: ttlMs > 0 ? { ...entry, ttlMs } : undefined, reply: 1 }
    }
  }
  const ttlMs = expire.expiry.ttlMs()
  if (ttlMs <= 0) return yield* remove(key)
  const command = key.command('touch')
  command.ttlMs = ttlMs
  return (yield command).type === 'miss' ? 0 : 1
}
