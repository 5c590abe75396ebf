/** The rows of the Redis port. node-redis sends the same commands to one node and to the Valkey primary. */
import { drain, ttlMs } from './inputs.js'
import { scanned } from './sdk.js'

export function redisPort({ port, valkey }) {
  const row = (name, use, before) => [name, () => use(port), () => use(valkey), before]
  const command = (words, before) => row(words[0], (client) => client.sendCommand(words.map(String)), before)

  function single({ key }) {
    const script = `return redis.call('incr', KEYS[1])`
    return [
      ...[['PING'], ['INFO'], ['INCR', key], ['EVAL', script, 1, key]].map((words) => command(words)),
      row('MULTI', (client) => client.multi().incr(key).pExpire(key, ttlMs).exec()),
    ]
  }

  function value({ key, text, store }) {
    const reads = ['GET', 'EXISTS', 'TYPE', 'STRLEN', 'PTTL'].map((name) => [name, key])
    const others = [
      ['SET', key, text, 'PX', ttlMs],
      ['GETRANGE', key, 0, 9],
      ['GETEX', key, 'PX', ttlMs],
      ['PEXPIRE', key, ttlMs],
      ['PUBLISH', 'news', text],
    ]
    const changes = [
      ['DEL', key],
      ['GETDEL', key],
      ['APPEND', key, 'x'],
      ['RENAME', key, `${key}:renamed`],
    ]
    const watch = async (client) => {
      await client.watch(key)
      await client.multi().pExpire(key, ttlMs).exec()
    }
    return [
      ...[...reads, ...others].map((words) => command(words)),
      ...changes.map((words) => command(words, store)),
      row('WATCH', watch),
    ]
  }

  function manyKeys({ keys, text, store }) {
    return [
      command(['MGET', ...keys]),
      command(['MSET', ...keys.flatMap((key) => [key, text])]),
      command(['EXISTS', ...keys]),
      command(['DEL', ...keys], store),
      row('pipeline of GET', (client) => Promise.all(keys.map((key) => client.get(key)))),
    ]
  }

  function collections({ name, hash, set, otherSet, board }) {
    const commands = [
      ['HGET', hash, name],
      ['HINCRBY', hash, 'count', 1],
      ['HLEN', hash],
      ['HGETALL', hash],
      ['HKEYS', hash],
      ['SISMEMBER', set, name],
      ['SMEMBERS', set],
      ['SRANDMEMBER', set],
      ['SINTER', set, otherSet],
      ['SUNION', set, otherSet],
      ['ZINCRBY', board, 3, name],
      ['ZRANK', board, name],
      ['ZCOUNT', board, 0, 5],
      ['ZRANGE', board, 0, -1],
      ['ZREVRANGE', board, 0, 9, 'WITHSCORES'],
      ['ZRANGEBYSCORE', board, 0, 5],
    ]
    // A node replies with the whole collection at once, so these rows read to the end on both sides.
    const pages = { COUNT: 1_000 }
    return [
      ...commands.map((words) => command(words)),
      row('HSCAN', (client) => drain(client.hScanIterator(hash, pages))),
      row('SSCAN', (client) => drain(client.sScanIterator(set, pages))),
      row('ZSCAN', (client) => drain(client.zScanIterator(board, pages))),
    ]
  }

  function groups({ inDatabase }) {
    const selected = (name, use) => [name, () => inDatabase(0, use), () => inDatabase(1, use)]
    return [selected('DBSIZE', (client) => client.dbSize()), selected('SCAN', (client) => scanned(client, '*'))]
  }

  function wholeCache() {
    return [
      command(['DBSIZE']),
      row('KEYS', (client) => client.keys('*')),
      row('KEYS with a prefix', (client) => client.keys('few:*')),
      row('SCAN', (client) => scanned(client, '*')),
      row('SCAN with a prefix', (client) => scanned(client, 'few:*')),
      row('SCAN with a suffix', (client) => scanned(client, '*:77')),
      row('SCAN in pages of 100', (client) => scanned(client, '*', 100)),
    ]
  }

  return { name: 'redis', baseline: 'Valkey', single, value, manyKeys, collections, groups, wholeCache }
}
