/** The rows of the CLI. Each call starts a process, and so does its baseline, which is Valkey's CLI. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { host, killOnExit } from '../peers/processes.js'
import { redisCli } from '../peers/redis-cluster.js'

const bin = fileURLToPath(new URL('../../cli/bin/ringhold.js', import.meta.url))

/** Runs a program, and reads its output through a pipe, as a script would. Rejects if it fails. */
async function run(program, words, input = '') {
  const child = killOnExit(spawn(program, words))
  child.stdin.on('error', () => undefined).end(input)
  child.stdout.resume()
  const [errors, [code]] = await Promise.all([textOf(child.stderr), once(child, 'close')])
  if (code !== 0) throw new Error(`${[program, ...words].join(' ')} exited with code ${code}: ${errors}`)
}

export function cli({ cache, fleet, valkeyPort, folder }) {
  const ours = (words, input) => () => run(process.execPath, [bin, ...words, '--seeds', fleet.urls[0]], input)
  const theirs = (words, input) => () => run(redisCli, ['-p', String(valkeyPort), ...words], input)

  const url = `redis://${host}:${valkeyPort}`
  /** The database of Valkey that receives the exports, and the baselines' copies. */
  const target = '2'
  const emptyTarget = theirs(['-n', target, 'flushdb'])
  const importOf = (words) => ours(['import', url, '--cache', 'imported', ...words])

  /** Returns the rows that copy keys from and to Valkey. Each call gets an empty target, because none overwrites. */
  function copies(suffix, words, baseline, values = 'text') {
    const exportKeys = ours(['export', `${url}/${target}`, '--cache', 'default', ...words])
    const emptyCache = () => cache.cache('imported').clear()
    return [
      [`import${suffix}`, importOf([...words, '--values', values]), baseline, [emptyCache, emptyTarget]],
      [`export${suffix}`, exportKeys, baseline, [emptyTarget, emptyTarget]],
    ]
  }

  function copiesOfKey(suffix, key, values) {
    return copies(suffix, ['--prefix', key], theirs(['copy', key, key, 'db', target]), values)
  }

  function single({ key }) {
    return [
      ['start', ours(['--version']), theirs(['--version'])],
      ['ping', ours(['ping']), theirs(['ping'])],
      ['incr', ours(['incr', key]), theirs(['incr', key])],
      ['stats', ours(['stats']), theirs(['info'])],
      ['misses', ours(['misses', '--cache', 'default']), theirs(['info', 'stats'])],
      ['members', ours(['members']), theirs(['role'])],
    ]
  }

  function value({ key, text, store }) {
    return [
      ['set', ours(['set', key, '-'], text), theirs(['-x', 'set', key], text)],
      ['get', ours(['get', key]), theirs(['get', key])],
      ['ttl', ours(['ttl', key]), theirs(['ttl', key])],
      ['del', ours(['del', key]), theirs(['del', key]), store],
      ...copiesOfKey('', key, 'json'),
    ]
  }

  function collections({ hash, set, board }) {
    return [...copiesOfKey(' a hash', hash), ...copiesOfKey(' a set', set), ...copiesOfKey(' a sorted set', board)]
  }

  function wholeCache({ all, few }) {
    const file = join(folder, `${all.length}.jsonl.gz`)
    const backup = ours(['backup', file])
    const setOf = (key) => `*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$5\r\nvalue\r\n`
    const writes = [...all, ...few].map(setOf).join('')
    const load = theirs(['--pipe'], writes)
    const beforeRestore = [() => existsSync(file) || backup(), () => undefined]
    return [
      ['keys', ours(['keys']), theirs(['--scan'])],
      ['keys with a pattern', ours(['keys', '*:77']), theirs(['--scan', '--pattern', '*:77'])],
      ['keys --biggest', ours(['keys', '--biggest']), theirs(['--bigkeys'])],
      ['count', ours(['count']), theirs(['dbsize'])],
      ['dump', ours(['dump']), theirs(['--rdb', join(folder, 'dump.rdb')])],
      ['backup', backup, theirs(['--rdb', join(folder, 'backup.rdb')])],
      ['restore', ours(['restore', file, '--overwrite']), load, beforeRestore],
      ['import --dry-run', importOf(['--dry-run', '--values', 'text']), theirs(['--memkeys'])],
      ...copies('', [], theirs(['-n', target, '--pipe'], writes)),
    ]
  }

  return { name: 'cli', baseline: redisCli, single, value, collections, wholeCache }
}
