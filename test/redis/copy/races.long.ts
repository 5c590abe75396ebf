/** An application changes a key while it is copied: first in the source, and then in the target. */
import type { Connection } from '#support/resp-connection.ts'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { atCommand, connectTo, contentAt, expiryAt, startEnds, startProxy, urlOf } from './ends.ts'

const name = '{ada}:session'
const changes: Record<string, readonly string[]> = {
  deleted: ['DEL', name],
  'saved if it exists': ['SET', name, 'new', 'XX', 'EX', '600'],
  'given a shorter TTL': ['EXPIRE', name, '300'],
  'given a longer TTL': ['EXPIRE', name, '900'],
  'made permanent': ['PERSIST', name],
}

async function stateAt(connection: Connection) {
  const expiry = await expiryAt(connection, name)
  return [await contentAt(connection, name), expiry && Math.round((expiry[0] - Date.now()) / 300_000)]
}

for (const database of [0, 16]) {
  test(`database ${database}: a change that misses the write of the copy is not undone`, async (t) => {
    const { json, redis, port, server } = await startEnds(t, { database })
    for (const direction of ['import', 'export']) {
      const [source, target] = direction === 'import' ? [redis, port] : [port, redis]
      for (const [title, change] of Object.entries(changes)) {
        await target.send('FLUSHDB')
        await source.send('SET', name, 'old', 'EX', '600')
        const apply = async () => [await source.send(...change), await target.send(...change)]
        const staging =
          direction === 'import' ? { after: atCommand('EVAL_RO', 1, apply) } : { before: atCommand('SET', 1, apply) }
        const url = urlOf(await startProxy(t, server.port, staging), database)
        const result = await json(direction, url, ...(direction === 'import' ? ['--values', 'text'] : []))
        t.match(result, { code: 0, keys: 1, gone: Number(title === 'deleted') })
        t.strictSame(await stateAt(target), await stateAt(source), `${direction} of a key that is ${title}`)
      }
    }
  })

  test(`database ${database}: the import removes its write after a touch, but not a newer value`, async (t) => {
    const { json, redis, port, server } = await startEnds(t, { database })
    const after = async (...late: string[]) => {
      await port.send('FLUSHDB')
      await redis.send('SET', name, 'old')
      const staging = {
        after: atCommand('EVAL_RO', 1, () => redis.send('DEL', name)),
        before: atCommand('EVAL_RO', 2, () => port.send(...late)),
      }
      await json('import', urlOf(await startProxy(t, server.port, staging), database), '--values', 'text')
      return port.send('GET', name)
    }
    t.equal(await after('EXPIRE', name, '600'), 'null$')
    t.equal(await after('SET', name, 'new'), '$new')
  })
}

test('the export removes its write of a collection, but not a newer value', async (t) => {
  const { json, redis, port, server } = await startEnds(t)
  for (const write of [
    ['HSET', name, 'a', 'b'],
    ['SADD', name, 'a'],
    ['ZADD', name, 'inf', 'a', '0.1', 'b'],
  ])
    for (const isReplaced of [false, true]) {
      await redis.send('FLUSHDB')
      await port.send(...write)
      const remove = atCommand('EVAL', 2, () => port.send('DEL', name))
      const replace = atCommand('EVAL', 3, () => isReplaced && redis.send(...write.with(-1, 'new')))
      const before = (commands: string) => Promise.all([remove(commands), replace(commands)])
      t.match(await json('export', urlOf(await startProxy(t, server.port, { before }))), { code: 0, gone: 1 })
      t.equal(await redis.send('EXISTS', name), `:${Number(isReplaced)}`, `${write[0]}, replaced: ${isReplaced}`)
    }
})

test('a slow write does not lengthen a TTL', async (t) => {
  const { json, redis, port, server } = await startEnds(t)
  await port.send('SET', name, 'x', 'EX', '600')
  const delay = () => {
    const endAt = Date.now() + 600
    return until(() => Date.now() > endAt, 'the write is late')
  }
  await json('export', urlOf(await startProxy(t, server.port, { before: atCommand('SET', 1, delay) })))
  t.ok(Number((await expiryAt(redis, name))?.[0]) <= Number((await expiryAt(port, name))?.[1]))
})

test('a key that keeps changing fails, and leaves no outdated copy', async (t) => {
  const { run, redis, port, server } = await startEnds(t)
  await redis.send('SET', 'counter', '0')
  const url = urlOf(await startProxy(t, server.port, { before: () => redis.send('INCR', 'counter') }))
  t.match(await run('import', url), { code: 1, stderr: /^key counter: .* each of 12 attempts/ })
  t.equal(await port.send('DBSIZE'), ':0')
})

test('a key that the scan returns twice is copied once', async (t) => {
  const { json, redis, server, node } = await startEnds(t)
  await redis.send('SET', '{a}', 'x')
  const after = (_: string, replies: string) =>
    replies.replace('*1\r\n$3\r\n{a}\r\n', `*2${'\r\n$3\r\n{a}'.repeat(2)}\r\n`)
  const url = urlOf(await startProxy(t, server.port, { after }))
  for (const database of [1, 16]) {
    t.match(await json('import', url, '--cache', `db${database}`), { code: 0, copied: 1, identical: 1 })
    t.equal(await (await connectTo(t, node.respPort as number, database)).send('DBSIZE'), ':1')
  }
})
