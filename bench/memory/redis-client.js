/**
 * The load process of the memory benchmark for the Redis port. It fills the fleet, and then all its clients send batches
 * to one node. An error reply counts as a wrong result, because the node must slow them down instead.
 */
import { Connection, itemsOf } from '../../test/support/dist/resp-connection.js'

const times = (length, make) => Array.from({ length }, (_, at) => make(at))
const pairs = (prefix, value) => times(12, (at) => [`${prefix}:${at}`, value])
const sets = (prefix, value) => pairs(prefix, value).map((pair) => ['SET', ...pair])

/** Each batch leaves `value` in the key `prefix:0`. */
const batches = {
  multi: (prefix, value) => [['MULTI'], ...sets(prefix, value), ['EXEC']],
  pipeline: sets,
  small: (prefix, value) => times(100, (at) => ['SET', `${prefix}:${at}`, value]),
  mset: (prefix, value) => [['MSET', ...pairs(prefix, value).flat()]],
  // These commands are small, but each one copies and replicates a whole value.
  update: (prefix, value) => [
    ['SET', `${prefix}:0`, value],
    ['HSET', `${prefix}:hash`, 'field', value],
    ...times(24, (at) => (at % 2 === 0 ? ['EXPIRE', `${prefix}:0`, '99'] : ['HINCRBY', `${prefix}:hash`, 'n', '1'])),
  ],
}

process.on('disconnect', () => process.exit())
process.once('message', async ({ respPort, fillBytes, batch, clients, seconds }) => {
  const connections = await Promise.all(times(clients, () => Connection.open(respPort)))
  const filler = 'f'.repeat(100_000)
  for (let bytes = 0; bytes < fillBytes; bytes += 12 * filler.length)
    await connections[0].pipeline(sets(`fill:${bytes}`, filler))
  const counts = { operations: 0, hits: 0, wrong: 0, failed: 0 }
  const endMs = performance.now() + seconds * 1_000
  const work = async (connection, number) => {
    for (let round = 0; performance.now() < endMs; round++) {
      const value = `${number}.${round} `.padEnd(batch === 'small' ? 1_000 : 900_000, 'v')
      const replies = await connection.pipeline([...batches[batch](number, value), ['GET', `${number}:0`]])
      const read = replies.pop()
      counts.operations += replies.length
      counts.wrong += [...replies, ...itemsOf(replies.at(-1))].filter((reply) => reply[0] === '-').length
      if (read === `$${value}`) counts.hits++
      else if (read !== 'null$') counts.wrong++
    }
  }
  await Promise.all(connections.map(work))
  process.send(counts)
})
